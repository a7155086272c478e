package differential_test

import (
	"cmp"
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

type heldPair [2]stint.HoldID

type reservedPair struct {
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
	ctx, c := context.Background(), r.counters[s.counter]
	l := n.limiters[c.limit]
	switch s.action {
	case take:
		return decided(l.Take(ctx, c.key, s.n))
	case peek:
		return decided(l.PeekN(c.key, s.n), nil)
	case takeAll:
		other := r.counters[s.other]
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
		a.err = n.Settle(ctx, c.holds[s.other][side], s.n)
	case release:
		a.err = n.Release(ctx, c.holds[s.other][side])
	case renew:
		a.err = n.Renew(ctx, c.holds[s.other][side], s.duration)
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

// deciders returns the nodes that may execute an operation that is called on n.
func (r *run) deciders(n *node) []*node {
	if r.mode == stint.Owner {
		return r.neighbors(n)
	}
	return []*node{n}
}

// resolve selects the node and the hold or reservation for s. It returns nil if s does not apply.
func (r *run) resolve(s *step) *node {
	c := r.counters[s.counter]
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
		if r.mode == stint.Owner && r.hasBrokenLink(r.group(n)) {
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
	counters, deciders := []*counter{r.counters[s.counter]}, r.deciders(n)
	if s.action == takeAll {
		counters = append(counters, r.counters[s.other])
	}
	informed := r.inform(deciders, counters, s.hurried)
	r.avoidBoundaries(counters...)
	r.expireReference()
	r.noteExpiredRecords(counters)
	marginal := slices.ContainsFunc(counters, func(c *counter) bool { return r.marginal(c, s) })

	began, done := time.Now(), make(chan answer, 1)
	if s.action == wait {
		go func() { done <- r.call(r.reference, inReference, s) }()
	} else {
		done <- r.call(r.reference, inReference, s)
	}
	got := r.call(n, inCluster, s)
	want, took := <-done, time.Since(began)
	if s.action != peek {
		r.log(s, " -> ", got)
	}

	// Across owners, a denied TakeAll takes and refunds. So does a Wait that runs out of time.
	changed := s.action != peek && (got.ok || want.ok || took > 0 && (s.action == takeAll || s.action == wait))
	var doubt exemption
	switch {
	case !informed:
		doubt = concurrent
	case r.mayRepeat(n, s, took, got):
		doubt, changed = lostResponse, true
	case r.faulty && s.action == reserve && got.err == nil && got.decisions[0].Source == stint.SourceFallback && want.ok && !got.ok:
		doubt = noBorrowing
	case got.ok != want.ok && marginal:
		doubt = closeDecision
	}
	for _, c := range counters {
		if r.nearBoundary(c, began, 0) {
			doubt = cmp.Or(doubt, closeDecision)
		}
		if got.ok != want.ok {
			doubt = cmp.Or(doubt, c.exempt) // it may have decided for the other key of a TakeAll
		}
		c.delay = max(c.delay, took)
	}
	if changed && (!informed || !allExpect(deciders, r.updates)) {
		r.diverged, r.bothActed = true, true
	}
	for i, c := range counters {
		r.checks++
		if doubt == "" && c.exempt == "" {
			r.exactChecks++
			r.require(r.checkAnswer(c, i, s, got, want))
		}
		if changed && doubt != "" {
			r.exempt(c, doubt)
		}
		if changed {
			r.noteChange(c, s, deciders, began)
		}
	}
	switch c := counters[0]; {
	case s.action == reset && want.refunded == 0:
		c.reservations = nil // their events were returned, and a caller must not refund those twice
	case s.action == hold && got.ok:
		c.holds = append(c.holds, &heldPair{got.hold, want.hold})
	case s.action == reserve && got.ok && want.err == nil:
		c.reservations = append(c.reservations, &reservedPair{n, [2]*stint.Reservation{got.reservation, want.reservation}})
	}
}

// inform waits for the counters' updates that are on their way to nodes, unless hurried, and reports
// whether the nodes have all of them.
func (r *run) inform(nodes []*node, counters []*counter, hurried bool) bool {
	informed := true
	for _, c := range counters {
		for _, n := range nodes {
			if !hurried && slices.ContainsFunc(c.updates, n.incoming.has) {
				r.deliver(n)
			}
			informed = informed && n.knows.hasAll(c.updates)
		}
	}
	return informed
}

// mayRepeat reports whether a request may have timed out, to be executed by its owner later.
func (r *run) mayRepeat(n *node, s step, took time.Duration, got answer) bool {
	idempotent := slices.Contains([]action{peek, ban, unban, override, removeOverride, renew}, s.action)
	failed := got.err != nil && !errors.Is(got.err, stint.ErrNoHold) || s.action == cancel // which reports no error
	unreachable := !r.linkedToAll(n, r.running()) || r.faulty && failed
	return r.mode == stint.Owner && !idempotent && took >= ownerTimeout && unreachable
}

// marginal reports whether usage within the tolerance could change the reference's decision on s.
func (r *run) marginal(c *counter, s step) bool {
	tolerance := r.tolerance(c)
	if tolerance == 0 || !slices.Contains([]action{take, takeAll, peek, hold, reserve, wait}, s.action) {
		return false
	}
	v := r.reference.view(c)
	if s.action == takeAll && s.other == s.counter {
		s.n *= 2
	}
	if s.action == wait {
		tolerance += int64(c.refill*waitTimeout.Seconds()) + 1
		if v.limit.Algorithm == stint.LeakyBucket && v.used <= tolerance {
			return true // the delay is close to the timeout
		}
	}
	return within(v.used+s.n, v.limit.Burst, tolerance)
}

func (r *run) noteChange(c *counter, s step, origins []*node, began time.Time) {
	adds := slices.Contains([]action{take, takeAll, reserve, wait, charge, ban, unban}, s.action)
	r.record(c, origins, adds)
	c.changes = append(c.changes, began)
	if !adds && c.refill > 0 {
		c.roundings++
	}
	end := began.Add(s.duration)
	if s.duration > 0 {
		near := func(t time.Time) bool { return t.Sub(end).Abs() <= r.lag(c) }
		if s.action == hold && slices.ContainsFunc(c.overrideEnds, near) || s.action == override && slices.ContainsFunc(c.deadlines, near) {
			r.exempt(c, closeDecision) // nodes notice a hold's expiry up to a sync interval late
		}
		c.deadlines = append(c.deadlines, end)
	}
	switch s.action {
	case hold, renew:
		c.deadlines = append(c.deadlines, end.Add(holdRetention))
		for _, at := range []time.Time{end, end.Add(syncInterval)} {
			r.timers = append(r.timers, time.AfterFunc(time.Until(at), r.expireReference))
		}
	case override:
		c.changes, c.overrideEnds = append(c.changes, end), append(c.overrideEnds, end)
		c.countsUnder(r.parse(s.rate))
		c.countsUnder(r.reference.limiters[c.limit].LimitFor(c.key))
	}
}

// expireReference makes the reference process expired holds, which its sync loop no longer does.
func (r *run) expireReference() { _ = r.reference.Release(context.Background(), stint.HoldID{}) }

// setLimit changes a limit on all running nodes at once, as a reload of their rules does.
func (r *run) setLimit(s step) {
	i, counters := s.counter/keyCount, r.counters[s.counter:][:keyCount]
	r.inform(r.running(), counters, r.simultaneous)
	r.avoidBoundaries(counters...)
	if r.redis != nil { // it orders changes by their times, which on a real clock are never equal
		time.Sleep(10 * time.Microsecond)
		defer time.Sleep(10 * time.Microsecond)
	}
	r.log(s)
	l := r.parse(s.rate).WithName(limitName(i))
	r.current[i] = l
	if !paused(l) {
		r.unpaused[i] = s.rate
	}
	r.must(r.reference.SetLimit(withMode(l, r.referenceMode())))
	for _, n := range r.running() {
		r.must(n.SetLimit(withMode(l, r.mode)))
	}
	for _, c := range counters {
		c.countsUnder(l)
		if r.simultaneous {
			r.exempt(c, concurrent)
		}
		if len(c.updates) == 0 {
			continue
		}
		// Only a node that has all of the usage can convert it as the reference does.
		conversion := &update{counter: c}
		for _, n := range r.running() {
			if n.knows.hasAll(c.updates) {
				n.knows.add(conversion)
			}
		}
		c.updates, c.changes = append(c.updates, conversion), append(c.changes, time.Now())
		c.roundings++
	}
	r.noteLosses()
}
