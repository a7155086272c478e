package takertest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// matchesModel runs random operations and compares each result with a simple counter model.
func matchesModel(r *Rig, l stint.Limit) {
	l.Per = 20 * stablePeriod(time.Now()) // an event takes minutes to refill
	for untilWindowEnd(time.Now(), l.Per) < time.Hour {
		l.Per += time.Hour
	}
	for seed := range testkit.Seeds(r.T, cmp.Or(r.Runs, 12)) {
		m := &model{Rig: r, rand: rand.New(rand.NewPCG(seed, 0))}
		for i := range 2 {
			for j := range 2 {
				limit := l.WithName(fmt.Sprint("l", i))
				limit.Events = []int64{100, 7}[i]
				m.budgets = append(m.budgets, &budget{limit: limit, key: fmt.Sprint(r.key(), seed, "-", j)})
			}
		}
		for range 30 {
			m.step()
		}
		if r.Failed() {
			r.Fatalf("seed %d: %s", seed, strings.Join(m.history, "; "))
		}
	}
}

// A budget is the model's state for one key and limit.
type budget struct {
	limit  stint.Limit
	key    string
	used   int64 // may be over the limit's events
	banned bool
}

func (b *budget) left() int64 {
	if b.banned {
		return 0
	}
	return max(b.limit.Events-b.used, 0)
}

func (b *budget) allows(n int64) bool { return !b.banned && b.used+n <= b.limit.Events }

// A model tracks the expected budgets and their open holds.
type model struct {
	*Rig
	rand    *rand.Rand
	budgets []*budget
	holds   []openHold
	history []string // operations so far, for failure messages
}

type openHold struct {
	*budget
	id stint.HoldID
	n  int64
}

func (m *model) step() {
	b := m.budgets[m.rand.IntN(len(m.budgets))]
	n := m.rand.Int64N(61)
	ops := []struct {
		name string
		do   func(*budget, int64)
	}{
		{"take", m.take}, {"take", m.take}, {"take all", m.takeAll}, {"hold", m.hold}, {"settle", m.settle},
		{"return", m.refund}, {"reset", m.reset}, {"reserve", m.reserve}, {"ban", m.ban},
	}
	op := ops[m.rand.IntN(len(ops))]
	m.history = append(m.history, fmt.Sprint(op.name, " ", n, " of ", b.limit.Events, " ", b.key[len(b.key)-1:]))
	op.do(b, n)
	m.Sync()
	for _, b := range m.budgets {
		for i, taker := range m.Takers {
			d, err := taker.Peek(bg, b.key, b.limit, 1)
			if err != nil || d.Remaining != b.left() || d.OK != b.allows(1) {
				m.Errorf("%s of %q: taker %d returned %+v, %v, want %d left", b.limit, b.key, i, d, err, b.left())
			}
		}
	}
}

// checkDecision compares a decision with the model.
func (m *model) checkDecision(op string, d stint.Decision, err error, b *budget, n int64, ok bool) {
	switch {
	case err != nil:
		m.Error(err)
	case d.OK != ok:
		m.Errorf("%s: %s of %d, used %d: got %+v", b.limit, op, n, b.used, d)
	case d.OK == (d.RetryAfter != 0), !d.OK && n > b.limit.Events && !b.banned && d.RetryAfter != stint.Never:
		m.Errorf("%s: %s of %d: got a wait of %v, OK %v", b.limit, op, n, d.RetryAfter, d.OK)
	case d.Remaining < 0 || d.Remaining > b.limit.Events:
		m.Errorf("%s: %s of %d: %d remain", b.limit, op, n, d.Remaining)
	}
}

func (m *model) take(b *budget, n int64) {
	ok := b.allows(n)
	d, err := m.next().Take(bg, b.key, b.limit, n)
	m.checkDecision("take", d, err, b, n, ok)
	if ok {
		b.used += n
	}
}

// takeAll takes from every budget.
func (m *model) takeAll(_ *budget, n int64) {
	takes := make([]stint.Take, len(m.budgets))
	want := true
	for i, b := range m.budgets {
		takes[i] = stint.Take{Limit: b.limit, Key: b.key, N: 1 + n/10}
		want = want && b.allows(takes[i].N)
	}
	into := make([]stint.Decision, len(takes))
	ok, err := m.next().TakeAll(bg, takes, into)
	if ok != want || err != nil {
		m.Errorf("TakeAll of %d each: got %v, %v, %+v", 1+n/10, ok, err, into)
		return
	}
	for i, b := range m.budgets {
		m.checkDecision("TakeAll entry", into[i], err, b, takes[i].N, b.allows(takes[i].N))
	}
	if ok {
		for _, b := range m.budgets {
			b.used += 1 + n/10
		}
	}
}

func (m *model) hold(b *budget, n int64) {
	ok := b.allows(n)
	d, id, err := m.next().Hold(bg, b.key, b.limit, n, 24*time.Hour)
	m.checkDecision("hold", d, err, b, n, ok)
	if ok && n > 0 {
		b.used += n
		m.holds = append(m.holds, openHold{b, id, n})
		m.replicate()
	}
}

// settle settles the oldest hold. It caps debt at half the limit, because a bucket may discard
// more.
func (m *model) settle(_ *budget, actual int64) {
	if len(m.holds) == 0 {
		return
	}
	h := m.holds[0]
	m.holds = m.holds[1:]
	actual = min(actual, h.n+h.limit.Events*3/2-h.used)
	if err := m.next().Settle(bg, h.id, actual); err != nil {
		m.Errorf("%s: settling %d held with %d: %v", h.limit, h.n, actual, err)
	}
	h.used = max(h.used+actual-h.n, 0)
}

// hasHold reports whether b has an open hold. A refund could then include held events, which
// settling would refund again.
func (m *model) hasHold(b *budget) bool {
	return slices.ContainsFunc(m.holds, func(h openHold) bool { return h.budget == b })
}

func (m *model) refund(b *budget, n int64) {
	if m.hasHold(b) {
		return
	}
	got, err := m.next().Return(bg, b.key, b.limit, n)
	if want := min(n, b.used); got != want || err != nil {
		m.Errorf("%s: Return(%d) = %d, %v, want %d", b.limit, n, got, err, want)
	}
	b.used -= min(n, b.used)
}

func (m *model) reset(b *budget, _ int64) {
	if m.hasHold(b) {
		return
	}
	got, err := m.next().Reset(bg, b.key, b.limit)
	if got != b.used || err != nil {
		m.Errorf("%s: Reset() = %d, %v, want %d", b.limit, got, err, b.used)
	}
	b.used = 0
}

// reserve reserves n events if they are available, and cancels the reservation if n is even.
func (m *model) reserve(b *budget, n int64) {
	if !b.allows(n) {
		return
	}
	d, cancel, err := m.next().Reserve(bg, b.key, b.limit, n)
	m.checkDecision("reservation", d, err, b, n, true)
	if err != nil {
		return
	}
	if m.Sync(); n%2 == 0 {
		cancel()
	} else {
		b.used += n
	}
}

// ban toggles the ban on b.
func (m *model) ban(b *budget, _ int64) {
	var err error
	if b.banned {
		err = m.next().Unban(bg, b.key, b.limit)
	} else {
		err = m.next().Ban(bg, b.key, b.limit, 24*time.Hour)
	}
	if err != nil {
		m.Error(err)
	}
	b.banned = !b.banned
	m.replicate()
}
