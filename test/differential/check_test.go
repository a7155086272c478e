package differential_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/table"
)

const (
	// How long repair takes. Equal counts do not show that it is done, because a hold hides its refund.
	promptRepair     = 1500 * time.Millisecond
	lastResortRepair = 8 * time.Second // around a broken link, or by maximum
	routineRepair    = 4500 * time.Millisecond
)

// Kinds of failure.
const (
	wrongAnswer  = "wrong answer"
	wrongReplica = "wrong replica"
	disagreement = "nodes disagree"
)

// await polls until check passes.
func (r *run) await(check func() *failure) {
	began := time.Now()
	for f := check(); f != nil; f = check() {
		waited := time.Since(began)
		if waited > *patience {
			r.require(f)
		}
		time.Sleep(min(10*time.Millisecond+waited/4, time.Second))
	}
}

func (r *run) awaitSessions(group []*node) {
	r.await(func() *failure {
		for _, n := range group {
			if f := r.checkSessions(n); f != nil {
				return f
			}
		}
		return nil
	})
}

// admit checks a node that has just become ready. It has what all of its possible donors had.
func (r *run) admit(n *node) {
	group := r.group(n)
	r.deliver(group...)
	conflict := r.noteConflicts(group) // before they have met, nobody kept a log for n
	for _, m := range group {
		n.met[m], m.met[n] = true, true
	}
	if donors := group[1:]; len(donors) > 0 && !conflict {
		for u := range donors[0].knows {
			if allExpect(donors, []*update{u}) {
				n.knows.add(u)
			}
		}
	}
	r.converge(group)
}

// converge waits until a connected group agrees, with each other and with the reference.
func (r *run) converge(group []*node) {
	if len(group) == 0 {
		return
	}
	r.deliver(group...)
	r.awaitSessions(group)
	conflict := r.noteConflicts(group)
	behind := r.pool(group)
	switch {
	case conflict, behind && r.hasBrokenLink(group):
		time.Sleep(lastResortRepair)
	case behind:
		time.Sleep(promptRepair)
	}
	r.await(func() *failure { return r.checkReplicas(group) })
	for _, c := range r.counters {
		r.countCheck(c, group[0].knows.hasAll(c.updates))
	}
}

// countCheck counts a check of c, for the summary.
func (r *run) countCheck(c *counter, compared bool) {
	r.checks++
	if compared && c.bound() == (bound{}) {
		r.exactChecks++
	}
}

// A view is one node's own copy of a counter.
type view struct {
	node  string
	limit stint.Limit
	used  int64
	ban   time.Duration
	peek  stint.Decision
	kept  int64  // also while the key is paused
	raw   uint32 // of a window without usage, whose count may be negative
}

func (n *node) view(c *counter) view {
	limiter := n.limiters[c.limit]
	v := view{node: n.Name(), limit: limiter.LimitFor(c.key).WithMode(stint.Shared).WithName("")}
	l, now := n.table.Lookup(c.limitID), int64(time.Since(n.opened))
	hash := l.Hash(c.key)
	used, ban := n.table.Used(l, hash, now)
	v.used, v.ban = used, time.Duration(ban)
	v.kept = n.table.KeptUsage(l, hash, now)
	if used == 0 && l.DefFor(hash, now).Kind == table.Window {
		n.table.Measure(now, hash, hash, table.Tolerance{}, func(_ *table.Limit, _ *table.Def, _ uint64, value uint32) { v.raw = value })
	}
	if limiter.Limit().Mode == stint.Shared {
		v.peek = limiter.Peek(c.key)
		v.peek.Delay, v.peek.Banned = 0, false
	} else if !c.slots { // slots are not in the table
		p := n.table.Peek(l, hash, now, 1)
		v.peek = stint.Decision{Remaining: p.Remaining, RetryAfter: time.Duration(p.RetryAfter), ResetAfter: time.Duration(p.ResetAfter)}
	}
	return v
}

func (v view) String() string {
	text := fmt.Sprintf("\n\t%s: used %d of %v, %s", v.node, v.used, v.limit, describe(v.peek))
	if v.kept != v.used {
		text += fmt.Sprint(", keeps ", v.kept)
	}
	if v.ban > 0 {
		text += fmt.Sprint(", banned for ", v.ban.Round(time.Millisecond))
	}
	return text
}

func describe(d stint.Decision) string {
	text := fmt.Sprint(d.Remaining, " left")
	for i, wait := range []time.Duration{d.RetryAfter, d.ResetAfter, d.Delay} {
		name := []string{"retry", "reset", "delay"}[i]
		if wait == stint.Never {
			text += fmt.Sprintf(", %s never", name)
		} else if wait > 0 {
			text += fmt.Sprintf(", %s %v", name, wait.Round(time.Millisecond))
		}
	}
	if d.Banned {
		text += ", banned"
	}
	return text
}

// sameView reports whether a equals b, except that its usage may differ by the allowed error.
func (r *run) sameView(c *counter, a, b view, allowed bound) bool {
	sameUsage := allowed.covers(a.used-b.used, r.tolerance(c)) && allowed.covers(a.kept-b.kept, r.tolerance(c))
	sameRules := a.limit == b.limit && within(a.ban, b.ban, r.timeTolerance(c))
	return sameUsage && sameRules && r.sameDecision(c, a.limit, a.peek, b.peek, allowed)
}

// withinBound compares a node's copy of c with the reference's.
func (r *run) withinBound(c *counter, got, want view) bool {
	if got.kept > c.added+r.tolerance(c) {
		return false
	}
	if c.rulesUncertain() {
		return c.bound().covers(got.kept-want.kept, r.tolerance(c))
	}
	return r.sameView(c, got, want, c.bound())
}

func (r *run) checkReplicas(group []*node) *failure {
	r.expireReference()
	views := make([]view, len(group))
	for _, c := range r.counters {
		for i, n := range group {
			views[i] = n.view(c)
		}
		want := r.reference.view(c)
		wrong := func(v view) bool { return !r.withinBound(c, v, want) }
		if group[0].knows.hasAll(c.updates) && slices.ContainsFunc(views, wrong) {
			return failf(wrongReplica, "allowed error %v: %v", c.bound(), append(views, want)).on(c)
		}
		differs := func(a view) bool {
			return slices.ContainsFunc(views, func(b view) bool { return !r.sameView(c, a, b, bound{}) })
		}
		hidden := func(v view) bool { return v.used == 0 && views[0].used == 0 && v.raw != views[0].raw }
		if slices.ContainsFunc(views, differs) || c.refill == 0 && slices.ContainsFunc(views, hidden) {
			return failf(disagreement, "%v", views).on(c)
		}
	}
	return nil
}

// checkAnswer compares the answers to s for c, which is its ith counter.
func (r *run) checkAnswer(c *counter, i int, s step, got, want answer) *failure {
	if s.action != renew && errors.Is(want.err, stint.ErrNoHold) && got.ok && r.faulty {
		return nil // a node accepts the cost of an unknown hold whose maker is unreachable
	}
	allowed := c.bound()
	same := got.ok == want.ok && (got.err == nil) == (want.err == nil) && allowed.covers(got.refunded-want.refunded, r.tolerance(c))
	if same && i < len(want.decisions) {
		same = r.sameDecision(c, r.reference.limiters[c.limit].LimitFor(c.key), got.decisions[i], want.decisions[i], allowed)
	}
	if !same {
		return failf(wrongAnswer, "%v: got %v, want %v, allowed error %v", s, got, want, allowed).on(c)
	}
	return nil
}

// checkStats covers stopped nodes too.
func (r *run) checkStats() *failure {
	for _, n := range r.opened[1:] {
		if s := n.Stats(); s.Malformed > 0 {
			return failf("malformed frames", "%s counts %d", s.Name, s.Malformed)
		}
	}
	return nil
}
