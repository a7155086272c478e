package tally_test

import (
	"slices"
	"sync"
	"time"
)

const (
	unreplicated = 120 * time.Millisecond // the age of usage that a crash can lose: a sync interval and its delivery
	inFlight     = 2 * time.Millisecond   // for which a dead owner's responses can still arrive

	// About one in forty partitions that heal link by link leaves a key too high by part of a refund.
	maxUndone = 2
	// So does about one conflict in four. Each further key, of 3,500, is about a third as likely.
	maxUndoneInConflict = 8
)

// An account is one key under one limit.
type account struct {
	limit string
	key   string
}

func (a account) String() string { return a.limit + "/" + a.key }

// A change is an amount that a caller was told had been consumed or, if negative, refunded.
type change struct {
	account
	amount int64
	kind   changeKind
	at     time.Time
	pod    *pod // nil if any pod may have decided it
}

type changeKind int

const (
	taken      changeKind = iota
	reset                 // at most one for each account
	refund                // by the request that took the events
	lateRefund            // by a later request, on any pod
)

// A tally adds up changes. It knows nothing of how Stint counts, and holds a cluster to this promise:
//
//   - Takes are exact, and all pods end up with the same counts.
//   - A reset or refund is not undone. The exceptions are a few accounts; see mayUndo.
//   - A refund that crosses a reset may refund nothing, because both can cover the same events.
//   - If no pod has all updates, a count may lack usage from the time when the pods were apart.
//     Some pod then lists a possible loss.
//
// It also allows for what a crash, a lost response or a skewed clock leaves uncertain.
type tally struct {
	mu           sync.Mutex
	used         map[account]int64
	under        map[account]int64 // how much crashes may have lowered each count
	over         map[account]int64 // or faults may have raised it
	apart        map[account]int64 // usage that no pod may have in full
	apartRefunds map[account]int64 // and likewise refunds and resets

	resetAt     map[account]time.Time
	resetAmount map[account]int64
	refunds     map[account][]change
	cuts        []time.Time // when pods lost contact

	diverging bool          // usage counts in apart
	monthEnd  time.Time     // zero unless a month ends during the test
	skew      time.Duration // by which a pod's month may end sooner or later
	crashedAt time.Time     // of the latest crash
	recent    []change      // oldest first, at least the last unreplicated
}

func newTally() *tally {
	return &tally{
		used: map[account]int64{}, under: map[account]int64{}, over: map[account]int64{}, apart: map[account]int64{},
		apartRefunds: map[account]int64{}, resetAmount: map[account]int64{},
		resetAt: map[account]time.Time{}, refunds: map[account][]change{},
	}
}

func (t *tally) add(c change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.at = time.Now()
	monthly := c.limit != "bucket"
	if monthly && c.at.Before(t.monthEnd.Add(-t.skew)) {
		return
	}
	if monthly && c.at.Before(t.monthEnd.Add(t.skew)) {
		t.mayLose(c)
	}
	t.used[c.account] += c.amount
	switch {
	case c.kind == reset:
		t.resetAt[c.account], t.resetAmount[c.account] = c.at, -c.amount
	case c.kind != taken:
		podless := c // a closed pod must not stay on the heap
		podless.pod = nil
		t.refunds[c.account] = append(t.refunds[c.account], podless)
	}
	if t.diverging {
		t.mayDiverge(c)
	}
	for len(t.recent) > 0 && time.Since(t.recent[0].at) > time.Second {
		t.recent = t.recent[1:]
	}
	t.recent = append(t.recent, c)
	if c.pod == nil && c.at.Sub(t.crashedAt) <= inFlight {
		t.mayLose(c)
	}
}

// cut notes that some pods stop receiving the updates of others.
func (t *tally) cut() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cuts = append(t.cuts, time.Now())
}

// diverge is cut for pods that will have no log to send each other. It allows for the loss of usage
// that is not yet replicated, and of all usage until converge.
func (t *tally) diverge() {
	t.cut()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.diverging = true
	for _, c := range t.recent {
		if time.Since(c.at) <= unreplicated {
			t.mayDiverge(c)
		}
	}
}

func (t *tally) mayDiverge(c change) {
	t.apart[c.account] += max(c.amount, 0)
	t.apartRefunds[c.account] += max(-c.amount, 0)
}

func (t *tally) converge() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.diverging = false
}

// crossesReset reports whether a refund and its account's reset may have been made without
// knowledge of each other. A request's own refund is replicated with its take, unless a cut
// separates them.
func (t *tally) crossesReset(c change) bool {
	resetAt, wasReset := t.resetAt[c.account]
	if !wasReset {
		return false
	}
	near := func(at time.Time) bool { return c.at.Sub(at).Abs() <= unreplicated }
	return near(resetAt) || slices.ContainsFunc(t.cuts, func(cut time.Time) bool {
		separated := near(cut) || c.kind == lateRefund && c.at.After(cut)
		return separated && resetAt.After(cut.Add(-unreplicated))
	})
}

// mayUndo returns how much of an account's refunds may rarely be undone: those of a divergence, or a
// reset during a partition. That reset can overtake its usage on one pod, while a second refund keeps
// repair from recognizing which copy is right.
func (t *tally) mayUndo(a account) int64 {
	sinceCut := func(at time.Time) bool { return len(t.cuts) > 0 && at.After(t.cuts[0].Add(-unreplicated)) }
	if sinceCut(t.resetAt[a]) && slices.ContainsFunc(t.refunds[a], func(c change) bool { return sinceCut(c.at) }) {
		return max(t.apartRefunds[a], t.resetAmount[a])
	}
	return t.apartRefunds[a]
}

// crashed allows for the loss of the changes that p has not replicated.
func (t *tally) crashed(p *pod) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.crashedAt = time.Now()
	for _, c := range t.recent {
		if time.Since(c.at) <= unreplicated && (c.pod == p || c.pod == nil) {
			t.mayLose(c)
		}
	}
}

func (t *tally) mayLose(c change) {
	t.under[c.account] += max(c.amount, 0)
	t.over[c.account] += max(-c.amount, 0)
}

// unknown allows for a change whose caller was told that it may or may not have been applied.
func (t *tally) unknown(a account, most int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.under[a] += most
	t.over[a] += most
}

// mayCountTwice allows for a take that its owner may have applied before its caller fell back.
func (t *tally) mayCountTwice(a account, amount int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.over[a] += amount
}

// unknownReset allows for a reset whose caller was told that it may or may not have been applied.
func (t *tally) unknownReset(a account) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.resetAt[a] = time.Now()
	t.under[a] += t.used[a] + t.over[a]
}

// bounds returns the least and the most that a node may count, apart from a listed loss.
func (t *tally) bounds(a account) (least, most int64) {
	least, most = t.used[a]-t.under[a], t.used[a]+t.over[a]
	for _, c := range t.refunds[a] {
		if t.crossesReset(c) {
			most -= c.amount
		}
	}
	return least, most
}
