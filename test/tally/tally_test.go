package tally_test

import (
	"sync"
	"time"
)

const (
	unreplicated = 120 * time.Millisecond // the age of usage that a crash can lose: a sync interval and its delivery
	inFlight     = 2 * time.Millisecond   // for which a dead owner's responses can still arrive
)

// An account is one key under one limit.
type account struct {
	limit string
	key   string
}

// A change is an amount that a caller was told had been consumed or, if negative, refunded.
type change struct {
	account
	amount int64
	at     time.Time
	pod    *pod // nil if any pod may have decided it
}

// A tally adds up changes. It knows nothing of how Stint counts.
type tally struct {
	mu    sync.Mutex
	used  map[account]int64
	under map[account]int64 // how much crashes may have lowered each count
	over  map[account]int64 // or faults may have raised it

	crashedAt time.Time // of the latest crash
	recent    []change  // oldest first, at least the last unreplicated
}

func newTally() *tally {
	return &tally{used: map[account]int64{}, under: map[account]int64{}, over: map[account]int64{}}
}

func (t *tally) add(c change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.at = time.Now()
	t.used[c.account] += c.amount
	for len(t.recent) > 0 && time.Since(t.recent[0].at) > time.Second {
		t.recent = t.recent[1:]
	}
	t.recent = append(t.recent, c)
	if c.pod == nil && c.at.Sub(t.crashedAt) <= inFlight {
		t.mayLose(c)
	}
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

// bounds returns the least and the most that a node may count.
func (t *tally) bounds(a account) (least, most int64) {
	return t.used[a] - t.under[a], t.used[a] + t.over[a]
}
