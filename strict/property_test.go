package strict_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

// TestAgreement runs random operations on a naive model and on nodes that count in memory and in
// Redis, with single takes and with TakeAll.
func TestAgreement(t *testing.T) {
	testkit.Long(t)
	var server *redistest.Server
	if !testing.Short() {
		server = redistest.Start(t)
	}
	for seed := range testkit.Seeds(t, testkit.Size(5, 30, 400)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				a := &agreement{T: t, rand: rand.New(rand.NewPCG(seed, 0))}
				for _, all := range []bool{false, true} {
					a.subjects = append(a.subjects, &subject{node: openNode(t, stint.Config{}), mode: stint.Shared, all: all})
					if server != nil {
						node := virtualClient{addr: server.Addr()}.node(t, fmt.Sprint(seed, "-", all))
						a.subjects = append(a.subjects, &subject{node: node, mode: stint.Strict, all: all})
					}
				}
				a.model.now = time.Now().UnixMilli()
				a.change(takertest.Algorithms[seed%uint64(len(takertest.Algorithms))])
				for range 80 {
					a.step()
				}
			})
		})
	}
}

const syncMillis = 200 // the default SyncInterval

type subject struct {
	node    *stint.Node
	mode    stint.Mode
	all     bool // takes with TakeAll
	limiter *stint.Limiter
	holds   []*stint.Hold
}

type agreement struct {
	*testing.T
	rand     *rand.Rand
	model    naive
	subjects []*subject
	history  []string
}

// each runs an operation on every subject and compares the result with the model's.
func (a *agreement) each(op string, want any, do func(*subject) (any, error)) {
	a.history = append(a.history, fmt.Sprintf("%d ms: %s = %v", a.model.now%(24*3600_000), op, want))
	for _, s := range a.subjects {
		if got, err := do(s); got != want || err != nil {
			a.Errorf("%v, TakeAll %v: got %v, %v", s.mode, s.all, got, err)
		}
	}
	if a.Failed() {
		a.Fatal(strings.Join(a.history, "\n"))
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (a *agreement) step() {
	m := &a.model
	ms := pick[int64](a.rand, 1, 1, 7, 100, 333, 1+a.rand.Int64N(m.per()/4), 1+a.rand.Int64N(m.per()))
	// Memory refunds an expired hold at the next sync.
	for slices.ContainsFunc(m.holds, func(h *naiveHold) bool { return h.until <= m.now+ms && m.now+ms <= h.until+syncMillis }) {
		ms += syncMillis
	}
	synctest.Sleep(time.Duration(ms) * time.Millisecond)
	m.advance(m.now + ms)
	n := 1 + a.rand.Int64N(m.limit.Events*2/3)
	switch a.rand.IntN(22) {
	case 0, 1:
		a.change(m.limit.Algorithm)
	case 2:
		a.change(pick(a.rand, takertest.Algorithms...))
	case 3, 4, 5, 6:
		a.hold(n, pick(a.rand, time.Second, 5*time.Second, time.Hour))
	case 7, 8, 9, 10:
		a.settle(pick(a.rand, 0, 1, n, n, 4*n))
	case 11:
		a.each(fmt.Sprint("return ", n), m.refund(n, m.now), func(s *subject) (any, error) { return s.limiter.Return(bg, key, n) })
	case 12:
		a.each("reset", m.used(), func(s *subject) (any, error) { return s.limiter.Reset(bg, key) })
		m.level, m.events = 0, nil
		for _, h := range m.holds {
			h.gone = true
		}
	case 20, 21:
		a.charge(pick(a.rand, 1, n, 5*n))
	default:
		a.take(n)
	}
}

func (a *agreement) change(algorithm stint.Algorithm) {
	l := stint.Limit{
		Name: "api", Algorithm: algorithm, Events: pick[int64](a.rand, 5, 10, 20),
		Per: pick[time.Duration](a.rand, 1, 2, 5, 10) * time.Second,
	}
	// Redis refunds an expired hold when the key is next used, under the limit of that time.
	if m := &a.model; slices.ContainsFunc(m.holds, func(h *naiveHold) bool { return h.until <= m.now }) {
		a.take(1)
	}
	a.model.change(l)
	a.each(fmt.Sprint("change to ", l), nil, func(s *subject) (any, error) {
		err := s.node.SetLimit(l.WithMode(s.mode))
		s.limiter = s.node.Limiter(l.WithMode(s.mode))
		return nil, err
	})
}

// outcome is the part of a decision that the model predicts. Waits are rounded up to milliseconds.
type outcome struct {
	ok                      bool
	remaining, retry, reset int64
}

func outcomeOf(d stint.Decision) any {
	if d.Source == stint.SourceFallback {
		return "a failure of Redis"
	}
	return outcome{d.OK, d.Remaining, ceilDiv(int64(d.RetryAfter), 1e6), ceilDiv(int64(d.ResetAfter), 1e6)}
}

func (a *agreement) take(n int64) {
	a.each(fmt.Sprint("take ", n), a.model.take(n), func(s *subject) (any, error) {
		if !s.all {
			d, err := s.limiter.Take(bg, key, n)
			return outcomeOf(d), err
		}
		into := make([]stint.Decision, 2)
		_, err := s.node.TakeAll(bg, []stint.Take{
			{Limit: stint.PerSecond(1000).WithMode(s.mode), Key: key, N: 1}, {Limit: s.limiter.Limit(), Key: key, N: n},
		}, into)
		return outcomeOf(into[1]), err
	})
}

func (a *agreement) charge(n int64) {
	m := &a.model
	m.consume(n)
	retry := m.wait(1)
	want := outcome{retry == 0, max(m.limit.Events-m.used(), 0), retry, m.wait(m.limit.Events)}
	a.each(fmt.Sprint("charge ", n), want, func(s *subject) (any, error) {
		d, err := s.limiter.Charge(bg, key, n)
		return outcomeOf(d), err
	})
}

func (a *agreement) hold(n int64, ttl time.Duration) {
	a.each(fmt.Sprint("hold ", n, " for ", ttl), a.model.hold(n, ttl.Milliseconds()), func(s *subject) (any, error) {
		h, err := s.limiter.Hold(bg, key, n, ttl)
		if err != nil {
			return nil, err
		}
		if h.OK {
			s.holds = append(s.holds, h)
		}
		return outcomeOf(h.Decision), nil
	})
}

func (a *agreement) settle(actual int64) {
	if len(a.model.holds) == 0 {
		return
	}
	i := a.rand.IntN(len(a.model.holds))
	op := fmt.Sprintf("settle the hold from %d ms ago with %d", a.model.now-a.model.holds[i].at, actual)
	a.model.settle(i, actual)
	a.each(op, a.model.wait(a.model.limit.Events), func(s *subject) (any, error) {
		err := s.holds[i].Settle(bg, actual)
		s.holds = slices.Delete(s.holds, i, i+1)
		return ceilDiv(int64(s.limiter.Peek(key).ResetAfter), 1e6), err
	})
}

// naive is one key under a limit, as docs/reference/limits.md describes it. Times are milliseconds.
type naive struct {
	limit  stint.Limit
	now    int64
	level  int64   // of a bucket, in parts of an event
	events []int64 // of a window or log: the time of every event, in order
	holds  []*naiveHold
}

// parts is a multiple of every period, so buckets refill by whole parts. The rates are such that
// a change never rounds.
const parts = 10_000

type naiveHold struct {
	made, at, until, charged, ahead int64
	refilled                        int64 // by buckets since the hold, in parts
	gone                            bool  // reset, or expired at a change
}

func ceilDiv(a, b int64) int64 { return (a + b - 1) / b }

func (m *naive) per() int64 { return m.limit.Per.Milliseconds() }

func (m *naive) is(algorithms ...stint.Algorithm) bool {
	return slices.Contains(algorithms, m.limit.Algorithm)
}
func (m *naive) isBucket() bool { return m.is(stint.TokenBucket, stint.LeakyBucket) }
func (m *naive) isWindow() bool { return m.is(stint.FixedWindow, stint.SlidingWindow) }

// weight returns how much an event at the given time counts now, from 0 to the period.
func (m *naive) weight(at int64) int64 {
	switch p := m.per(); {
	case m.is(stint.SlidingLog) && m.now-at < p, m.isWindow() && at/p == m.now/p:
		return p
	case m.is(stint.SlidingWindow) && at/p == m.now/p-1:
		return p - m.now%p
	}
	return 0
}

func (m *naive) used() (sum int64) {
	for _, at := range m.events {
		sum += m.weight(at)
	}
	return ceilDiv(m.level, parts) + sum/max(m.per(), 1)
}

func (m *naive) tick() {
	m.now++
	m.level = max(m.level-m.limit.Events*parts/m.per(), 0)
}

func (m *naive) advance(to int64) {
	for m.now < to {
		m.tick()
		for _, h := range m.holds {
			if m.isBucket() {
				h.refilled += m.limit.Events * parts / m.per()
			}
			if h.until == m.now {
				m.lower(h, 0)
			}
		}
	}
	m.events = slices.DeleteFunc(m.events, func(at int64) bool { return m.weight(at) == 0 })
}

// wait returns the time until n events fit.
func (m *naive) wait(n int64) int64 {
	later := *m
	for later.used()+n > m.limit.Events {
		later.tick()
	}
	return later.now - m.now
}

func (m *naive) consume(n int64) {
	if m.isBucket() {
		m.level += n * parts
	} else {
		m.events = append(m.events, slices.Repeat([]int64{m.now}, int(n))...)
	}
}

func (m *naive) take(n int64) outcome {
	retry := m.wait(n)
	if retry == 0 {
		m.consume(n)
	}
	return outcome{retry == 0, max(m.limit.Events-m.used(), 0), retry, m.wait(m.limit.Events)}
}

// refund removes up to n events that were consumed at the given time, and returns how many.
func (m *naive) refund(n, at int64) (removed int64) {
	if m.isBucket() {
		n = min(n, m.used())
		m.level = max(m.level-n*parts, 0)
		return n
	}
	for ; removed < n && len(m.events) > 0 && m.weight(at) > 0; removed++ {
		after, _ := slices.BinarySearch(m.events, at+1)
		i := max(after-1, 0)
		if m.isWindow() {
			if i = slices.IndexFunc(m.events, func(e int64) bool { return e/m.per() == at/m.per() }); i < 0 {
				break
			}
		}
		m.events = slices.Delete(m.events, i, i+1)
	}
	return removed
}

func (m *naive) change(l stint.Limit) {
	old := *m
	if m.limit = l; l == old.limit {
		return
	}
	sameWindows := old.isWindow() && m.isWindow() && old.per() == m.per()
	for _, h := range m.holds {
		h.refilled -= h.refilled % parts
		if !m.isBucket() {
			h.ahead = 0
		}
		ended := old.isWindow() && !sameWindows && h.at/old.per() < m.now/old.per()
		h.gone = h.gone || ended || !old.isBucket() && old.weight(h.at) == 0
	}
	switch {
	case old.limit.Events == 0: // the first definition
	case old.isBucket() && m.isBucket():
		debt := max(old.level-old.limit.Events*parts, 0)
		inSameTime := ceilDiv(debt*old.per()*l.Events, parts*old.limit.Events*m.per())
		m.level = min(m.level, (l.Events+min(ceilDiv(debt, parts), inSameTime))*parts)
	case old.is(stint.SlidingLog) && m.is(stint.SlidingLog):
	case sameWindows:
	default:
		m.level, m.events = 0, nil
		m.consume(old.used())
		m.level = min(m.level, l.Events*parts)
		for _, h := range m.holds {
			h.at = m.now // its events have moved
		}
	}
}

func (m *naive) hold(n, ttl int64) outcome {
	h := &naiveHold{made: m.now, at: m.now, until: m.now + ttl, charged: n, ahead: ceilDiv(m.level, parts)}
	o := m.take(n)
	if o.ok {
		m.holds = append(m.holds, h)
	}
	return o
}

// lower reduces a hold to actual events, except for those that a bucket has refilled.
func (m *naive) lower(h *naiveHold, actual int64) {
	if h.gone {
		return
	}
	refilled := h.refilled/parts - h.ahead
	n := max(h.charged-max(actual, refilled), 0)
	h.charged -= n
	m.refund(n, h.at)
	for _, other := range m.holds {
		if m.isBucket() && other.made > h.made {
			other.ahead = max(other.ahead-n, 0)
		}
	}
}

func (m *naive) settle(i int, actual int64) {
	if h := m.holds[i]; actual > h.charged {
		m.consume(actual - h.charged)
	} else if h.until > m.now {
		m.lower(h, actual)
	}
	m.holds = slices.Delete(m.holds, i, i+1)
}
