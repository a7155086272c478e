package differential_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint"
)

const (
	waitTimeout   = 700 * time.Millisecond
	holdRetention = 20 * time.Minute // twice the default PartitionMemory
)

// The sides of a pair.
const (
	inCluster = iota
	inReference
)

type heldPair struct {
	n     int64
	sides [2]stint.HoldID
}

type reservedPair struct {
	made  *update
	node  *node
	sides [2]*stint.Reservation
}

// An answer is the result of an operation.
type answer struct {
	ok          bool // it was allowed, or needs no permission and succeeded
	decisions   []stint.Decision
	refunded    int64
	err         error
	hold        stint.HoldID
	reservation *stint.Reservation
}

func (a answer) String() string {
	if a.err != nil {
		return a.err.Error()
	}
	text := "denied"
	if a.ok {
		text = "ok"
	}
	for _, d := range a.decisions {
		text += " [" + describe(d) + " " + d.Source.String() + "]"
	}
	if a.refunded != 0 {
		text += fmt.Sprint(", refunded ", a.refunded)
	}
	return text
}

func decided(d stint.Decision, err error) answer {
	return answer{ok: d.OK, decisions: []stint.Decision{d}, err: err}
}

// call performs an operation on one node.
func (r *run) call(n *node, side int, s step) (a answer) {
	ctx, c := context.Background(), r.counter(s.counter)
	l := n.limiters[c.limit]
	switch s.action {
	case take:
		return decided(l.Take(ctx, c.key, s.n))
	case peek:
		return decided(l.PeekN(c.key, s.n), nil)
	case takeAll:
		other := r.counter(s.second)
		takes := []stint.Take{{Limiter: l, Key: c.key, N: s.n}, {Limiter: n.limiters[other.limit], Key: other.key, N: s.n}}
		into := make([]stint.Decision, len(takes))
		a.ok, a.err = n.TakeAll(ctx, takes, into)
		if a.ok { // after a denial, the decisions depend on which owner was asked first
			a.decisions = into
		}
		return a
	case hold:
		h, err := l.Hold(ctx, c.key, s.n, s.duration)
		if err != nil {
			return answer{err: err}
		}
		a = decided(h.Decision, nil)
		a.hold = h.ID()
		return a
	case reserve:
		reservation, err := l.Reserve(ctx, c.key, s.n)
		if err != nil {
			return answer{err: err}
		}
		a = decided(reservation.Decision, nil)
		a.reservation = reservation
		return a
	case charge:
		a = decided(l.Charge(ctx, c.key, s.n))
	case wait:
		ctx, cancel := context.WithTimeout(ctx, waitTimeout)
		defer cancel()
		a.err = l.Wait(ctx, c.key, s.n)
	case settle:
		a.err = n.Settle(ctx, c.holds[s.other].sides[side], s.n)
	case release:
		a.err = n.Release(ctx, c.holds[s.other].sides[side])
	case renew:
		a.err = n.Renew(ctx, c.holds[s.other].sides[side], s.duration)
	case cancel:
		c.reservations[s.other].sides[side].Cancel()
	case refund:
		a.refunded, a.err = l.Return(ctx, c.key, s.n)
	case reset:
		a.refunded, a.err = l.Reset(ctx, c.key)
	case ban:
		a.err = l.Ban(ctx, c.key, s.duration)
	case unban:
		a.err = l.Unban(ctx, c.key)
	case override:
		var until time.Time
		if s.duration > 0 {
			until = time.Now().Add(s.duration)
		}
		set := l.SetOverride
		if s.temporary {
			set = l.SetTemporaryOverride
		}
		a.err = set(ctx, c.key, r.parse(s.rate), until)
	case removeOverride:
		remove := l.RemoveOverride
		if s.temporary {
			remove = l.RemoveTemporaryOverride
		}
		a.err = remove(ctx, c.key)
	}
	a.ok = a.err == nil
	return a
}

// hasOwners reports whether a key may have an owner. In mode Auto, a plan or a changed limit can give any key one.
func (r *run) hasOwners() bool { return r.mode == stint.Owner || r.mode == stint.Auto }

// deciders returns the nodes that may execute an operation that is called on n.
func (r *run) deciders(n *node) []*node {
	if r.hasOwners() {
		return r.neighbors(n)
	}
	return []*node{n}
}

// resolve selects the node and the hold or reservation for s. It returns nil if s does not apply.
func (r *run) resolve(s *step) *node {
	c := r.counter(s.counter)
	var candidates []*node
	for i := range hostCount {
		candidates = append(candidates, r.hosts[(s.host+i)%hostCount].node)
	}
	switch s.action {
	case settle, release, renew:
		if len(c.holds) == 0 {
			return nil
		}
		s.other %= len(c.holds)
	case cancel:
		if len(c.reservations) == 0 {
			return nil
		}
		s.other %= len(c.reservations)
		candidates = []*node{c.reservations[s.other].node}
	}
	for _, n := range candidates {
		if n == nil || n.stopped {
			continue
		}
		needed := r.updates
		if r.hasOwners() && r.hasBrokenLink(r.group(n)) {
			needed = c.updates // owners act on both ends of the link
		}
		if r.bothSides || allExpect(r.deciders(n), needed) {
			s.host = n.host
			return n
		}
	}
	return nil
}

// operate performs an operation on the cluster and the reference, and compares their answers.
func (r *run) operate(s step) {
	n := r.resolve(&s)
	if n == nil {
		return
	}
	counters, deciders := []*counter{r.counter(s.counter)}, r.deciders(n)
	if s.action == takeAll {
		counters = append(counters, r.counter(s.second))
	}
	r.inform(deciders, counters, s.hurried)
	r.avoidBoundaries(counters...)
	r.expireReference()
	r.noteExpiredRecords(counters)
	marginal := slices.ContainsFunc(counters, func(c *counter) bool { return r.marginal(c, s) })
	informed := true
	var updates []*update
	for _, c := range counters {
		informed = informed && allKnow(deciders, c.updates)
		updates = append(updates, r.newUpdate(c, s, deciders))
	}

	began, done := time.Now(), make(chan answer, 1)
	if s.action == wait {
		go func() { done <- r.call(r.reference, inReference, s) }()
	} else {
		done <- r.call(r.reference, inReference, s)
	}
	got := r.call(n, inCluster, s)
	want, took := <-done, time.Since(began)
	if s.action != peek || !r.finishing {
		r.log(s, " -> ", got)
	}

	cannotBorrow := s.action == reserve && got.err == nil && want.ok && !got.ok && r.mayActAsShared(got.decisions[0].Source)
	if cannotBorrow && want.decisions[0].Delay >= took { // Cancel still refunds all of it
		// Shared mode denies a reservation that an owner would grant with a delay. If the reference kept
		// those events, it would count what the caller never got, and the key could not be compared exactly.
		want.reservation.Cancel()
		want.ok = false
	}

	// Across owners, a denied TakeAll takes and refunds. So does a Wait that runs out of time.
	changed := s.action != peek && (got.ok || want.ok || took > 0 && (s.action == takeAll || s.action == wait))
	repeats := r.mayRepeat(n, s, took, got)
	changed = changed || repeats
	since := began
	if r.slowLink && r.hasOwners() { // an owner's copy of an override ends later by its time in transit
		since = began.Add(-slowDelay)
	}
	onBoundary := slices.ContainsFunc(counters, func(c *counter) bool { return r.nearBoundary(c, since, 0) })
	otherRules := slices.ContainsFunc(counters, (*counter).rulesUncertain)
	comparable := informed && !repeats && !cannotBorrow && !onBoundary && !otherRules && (got.ok == want.ok || !marginal)
	if changed && (!informed || !allExpect(deciders, r.updates)) {
		r.bothActed = true
	}
	for i, c := range counters {
		c.delay = max(c.delay, took)
		r.countCheck(c, comparable)
		if comparable {
			r.require(r.checkAnswer(c, i, s, got, want))
		}
	}
	if changed {
		for _, u := range updates {
			u.noteAnswers(got.ok, want.ok, repeats)
			r.noteChange(u)
		}
	}
	switch c := counters[0]; {
	case s.action == reset && want.refunded == 0:
		c.reservations = nil // their events were returned, and a caller must not refund those twice
	case s.action == hold && got.ok:
		c.holds = append(c.holds, &heldPair{s.n, [2]stint.HoldID{got.hold, want.hold}})
	case s.action == reserve && got.ok && want.err == nil:
		c.reservations = append(c.reservations, &reservedPair{updates[0], n, [2]*stint.Reservation{got.reservation, want.reservation}})
	}
}

// mayActAsShared reports whether the scenario explains that a decision from source was made as in shared
// mode: its owner or store has failed, or the peers' changed definitions have not yet arrived. Each definition then has
// an owner of its own, and neither lends.
func (r *run) mayActAsShared(source stint.Source) bool {
	if r.hasOwners() && (source == stint.SourceShared || source == stint.SourceOwner) {
		return !r.limitSetAt.IsZero() && (r.faulty || time.Since(r.limitSetAt) < time.Second)
	}
	return r.faulty && source == stint.SourceFallback
}

// inform waits for the counters' updates that are on their way to nodes, unless hurried.
func (r *run) inform(nodes []*node, counters []*counter, hurried bool) {
	for _, c := range counters {
		for _, n := range nodes {
			if !hurried && slices.ContainsFunc(c.updates, n.incoming.has) {
				r.deliver(n)
			}
		}
	}
}

// mayRepeat reports whether a request may have timed out, to be executed by its owner later.
func (r *run) mayRepeat(n *node, s step, took time.Duration, got answer) bool {
	idempotent := slices.Contains([]action{peek, ban, unban, override, removeOverride, renew}, s.action)
	failed := got.err != nil && !errors.Is(got.err, stint.ErrNoHold) || s.action == cancel // which reports no error
	unreachable := !r.linkedToAll(n, r.running()) || r.faulty && failed
	timeout := ownerTimeout
	if s.action == wait { // the only action with a deadline
		timeout = shortestOwnerTimeout
	} else if r.slowLink {
		timeout = slowLinkTimeout
	}
	return r.hasOwners() && !idempotent && took >= timeout && unreachable
}

// marginal reports whether usage within the tolerance and the bound could change the reference's
// decision on s.
func (r *run) marginal(c *counter, s step) bool {
	tolerance, allowed := r.tolerance(c), c.bound()
	if s.endsHold() {
		return allowed != bound{} // the hold may exist on one side only
	}
	if tolerance == 0 && allowed == (bound{}) || !slices.Contains([]action{take, takeAll, peek, hold, reserve, wait}, s.action) {
		return false
	}
	if c.slots {
		return true // the table does not show their usage
	}
	v := r.reference.view(c)
	if s.action == takeAll && s.second == s.counter {
		s.n *= 2
	}
	if s.action == wait {
		tolerance += int64(c.refill*waitTimeout.Seconds()) + 1
		if v.limit.Algorithm == stint.LeakyBucket && v.used <= tolerance+allowed.under {
			return true // the delay is close to the timeout
		}
	}
	return allowed.covers(v.limit.Burst-v.used-s.n, tolerance)
}

func (r *run) noteChange(u *update) {
	c, s, end := u.counter, u.step, u.at.Add(u.duration)
	r.noteCrossings(u)
	r.noteDoubleRefund(u)
	r.record(u)
	c.history, c.changes = append(c.history, u), append(c.changes, u.at)
	c.added += u.adds
	onlyAdds := slices.Contains([]action{take, takeAll, reserve, wait, charge, ban, unban}, s.action)
	if !onlyAdds && c.refill > 0 {
		c.roundings++
	}
	if s.duration > 0 {
		c.deadlines = append(c.deadlines, end)
	}
	switch s.action {
	case hold, renew:
		c.deadlines = append(c.deadlines, end.Add(holdRetention))
		for _, at := range []time.Time{end, end.Add(syncInterval)} {
			r.timers = append(r.timers, time.AfterFunc(time.Until(at), r.expireReference))
		}
	case override:
		c.changes = append(c.changes, end)
		c.countsUnder(r.parse(s.rate))
		c.countsUnder(r.reference.limiters[c.limit].LimitFor(c.key))
	}
}

// expireReference makes the reference process expired holds, which its sync loop no longer does.
func (r *run) expireReference() { _ = r.reference.Release(context.Background(), stint.HoldID{}) }

// setLimit changes a limit on all running nodes at once, as a reload of their rules does.
func (r *run) setLimit(s step) {
	name := s.counter.limit
	counters := slices.DeleteFunc(slices.Clone(r.counters), func(c *counter) bool { return c.limit != name })
	r.inform(r.running(), counters, r.simultaneous)
	r.avoidBoundaries(counters...)
	if r.redis != nil { // it orders changes by their times, which on a real clock are never equal
		time.Sleep(10 * time.Microsecond)
		defer time.Sleep(10 * time.Microsecond)
	}
	r.log(s)
	var conversions []*update
	for _, c := range counters {
		conversions = append(conversions, r.newUpdate(c, s, nil))
	}
	l := r.parse(s.rate).WithName(name)
	r.current[name], r.limitSetAt = l, time.Now()
	if !paused(l) {
		r.unpaused[name] = s.rate
	}
	r.must(r.reference.SetLimit(withMode(l, r.referenceMode())))
	for _, n := range r.running() {
		r.must(n.SetLimit(withMode(l, r.mode)))
	}
	for _, u := range conversions {
		c := u.counter
		c.countsUnder(l)
		if len(c.history) == 0 {
			continue
		}
		r.noteCrossings(u)
		// Only a node that has all of the usage can convert it as the reference does.
		for _, n := range r.running() {
			if n.knows.hasAll(c.updates) {
				n.knows.add(u)
			}
		}
		c.history, c.updates, c.changes = append(c.history, u), append(c.updates, u), append(c.changes, u.at)
		c.roundings++
	}
	r.noteLosses()
}
