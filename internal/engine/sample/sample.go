// Package sample selects decisions for the statistics that are too costly to update on
// every take: the most denied keys, and the budget that allowed takes leave. It selects
// every decision at low rates and about 15,000 per second otherwise.
package sample

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/saturate"
)

// maxTop is the most keys that Top returns.
const maxTop = 1024

// goldenRatio is 2^64 divided by the golden ratio. Multiplying by it mixes all bits into the high ones.
const goldenRatio = 0x9e3779b97f4a7c15

// A Sampler samples one node's decisions. After Init it is safe for concurrent use.
type Sampler struct {
	_               [64]byte // every take reads the rates, so they get their own cache line
	allowed, denied rate
	_               [64]byte

	missed saturate.Counter // denied events that were selected while mu was busy

	mu              sync.Mutex // a leaf lock; takes only try it
	topDenied       *Sketch
	allowedThrottle Throttle
	deniedThrottle  Throttle
}

// rate selects one in 2^exponent. It stores 63 - exponent, the shift that Selects needs.
type rate struct{ shift atomic.Uint32 }

func (r *rate) set(exponent uint8) {
	// Every sample sets the rate, but few change it. A store would take the cache line from all other cores.
	if shift := 63 - uint32(exponent); r.shift.Load() != shift {
		r.shift.Store(shift)
	}
}

func (r *rate) exponent() uint8 { return uint8(63 - r.shift.Load()) }

// Init prepares s for use.
func (s *Sampler) Init() {
	s.topDenied = new(Sketch)
	s.allowed.set(0)
	s.denied.set(0)
}

// Selects reports whether a decision on n events is in the sample. At a rate of one in z, it selects
// a denial with probability n/z, an allowed take with 1/z, and a peek (n = 0) never.
//
// The clock supplies the randomness, because a generator's state would be written by every core. The
// hash separates the takes of different keys within one tick of a coarse clock.
//
// Selects runs on every take and must stay small enough to inline.
func (s *Sampler) Selects(hash uint64, now, n int64, ok bool) bool {
	r := &s.denied
	if ok {
		// The statistics count allowed takes, not their events. Without the cap, takes of 20 events would
		// be selected up to 20 times too often (TestStatsLeftOfASample in test/cluster).
		r = &s.allowed
		n = min(n, 1)
	}
	// The product alone advances in regular steps when takes come at regular intervals. Some intervals
	// would then be selected far too often or too rarely. Squaring it breaks that pattern.
	mixed := (hash ^ uint64(now)) * goldenRatio
	// The shifts keep the top exponent bits, a number from 0 to z − 1.
	return int64((mixed*mixed)>>1>>(r.shift.Load()&63)) < n
}

// Allowed records a selected allowed take and returns how many takes it represents.
func (s *Sampler) Allowed(now int64) (weight int64) {
	weight = 1 << s.allowed.exponent()
	if s.mu.TryLock() { // an uncounted sample only delays the throttle; its weight is still right
		s.allowed.set(s.allowedThrottle.Count(now))
		s.mu.Unlock()
	}
	return weight
}

// Denied records a selected denial of n events. name is key as [Sampler.Top] shows it. Denied
// keeps no reference to either.
func (s *Sampler) Denied(now int64, limit uint32, hash uint64, key, name string, n int64) {
	exponent := s.denied.exponent()
	if !s.tryLock() {
		// The take must not wait, so its key is not counted. Keeping the events in missed widens every
		// key's error instead, so that the reported bounds still hold.
		s.missed.Add(max(n, 1<<exponent))
		return
	}
	s.topDenied.Add(now, limit, hash, key, name, n, exponent)
	s.denied.set(s.deniedThrottle.Count(now))
	s.mu.Unlock()
}

// tryLock spins only briefly, so that no take waits for a preempted lock holder.
func (s *Sampler) tryLock() bool {
	for range 64 {
		if s.mu.TryLock() {
			return true
		}
	}
	return false
}

// Top returns up to n of the most denied keys and the time that their counts cover: the current
// [Period] so far and the previous one, but no more than the time since the clock started.
func (s *Sampler) Top(now int64, n int) ([]Item, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recoverLocked(now)
	return s.topDenied.Top(now, min(n, maxTop)), time.Duration(min(now, now%Period+Period))
}

// Keys returns [Sketch.Keys] of the denials.
func (s *Sampler) Keys(limit uint32) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.topDenied.Keys(limit)
}

// Recover raises the sampling rates again after traffic drops. Call it periodically.
//
// Otherwise only a sample adjusts a rate. After a flood has lowered it to one in a million, light traffic
// would yield no sample, and the statistics would stay empty.
func (s *Sampler) Recover(now int64) {
	if s.allowed.exponent() == 0 && s.denied.exponent() == 0 && s.missed.Load() == 0 {
		// There is nothing to recover. Holding the lock could make a concurrent denial miss the sketch,
		// whose counts are otherwise exact at this rate.
		return
	}
	s.mu.Lock()
	s.recoverLocked(now)
	s.mu.Unlock()
}

func (s *Sampler) recoverLocked(now int64) {
	s.allowed.set(s.allowedThrottle.Recover(now))
	s.denied.set(s.deniedThrottle.Recover(now))
	s.topDenied.Miss(now, s.missed.Swap(0))
}
