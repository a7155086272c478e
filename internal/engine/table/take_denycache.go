package table

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/window"
)

// The deny cache lets a shard deny a hot key without locking. After several consecutive
// denials of one bucket or window, the shard publishes a copy of its state under a seqlock.
// Every lock holder invalidates the copy before it changes anything, except for a denied
// take. A valid copy therefore equals the entry, and yields the same denial as the locked
// path. Logs and keys with overrides are always denied under the lock.

// shardMutex is a shard's lock together with the sequence number of its deny cache.
type shardMutex struct {
	sync.Mutex
	seq atomic.Uint32 // odd while the cache is valid; incremented with the lock held
}

// denyCacheValid is the bit of shardMutex.seq that is set while the cache is valid.
const denyCacheValid = 1

// Lock locks m and invalidates the deny cache.
func (m *shardMutex) Lock() {
	if !m.Mutex.TryLock() {
		m.lockContended()
	}
	m.invalidate()
}

// The pauses of lockContended, in iterations of an empty loop.
const (
	shortPause = 200  // about as long as a take
	longPause  = 8000 // two to three microseconds
)

// lockContended locks m after a failed TryLock, without invalidating the deny cache. Its pauses
// touch no memory. Moving a shard's cache lines to another core can cost more than a take, and
// a hot key is then served faster if each core makes many takes in a row. The take that pauses is
// slower, but the key's throughput rises.
//
//go:noinline
func (m *shardMutex) lockContended() {
	for range shortPause {
	}
	if m.Mutex.TryLock() {
		return
	}
	for range longPause {
	}
	m.Mutex.Lock()
}

// invalidate invalidates the deny cache. m must be locked.
func (m *shardMutex) invalidate() {
	if seq := m.seq.Load(); seq&denyCacheValid != 0 {
		m.seq.Store(seq + 1)
	}
}

// denyStreak is the number of consecutive repeat denials after which a key is cached.
const denyStreak = 4

// denyCache is the published copy of one key's state. It is valid while shardMutex.seq is odd.
type denyCache struct {
	hash    atomic.Uint64
	version atomic.Uint64   // the definition that the state belongs to; see version.id
	time    atomic.Int64    // see entry.stateTime
	counts  [2]atomic.Int64 // a window's two newest Counts, or a bucket's Rem in the first
	retry   atomic.Int64    // a window's RetryAfter for one event, as of its From

	last   uint32 // low bits of the last denied hash; guarded by the shard lock
	streak uint32 // its consecutive repeat denials; < denyStreak
}

// id returns a number that identifies this definition of l within the table.
func (v *version) id(l *Limit) uint64 { return uint64(l.index)<<16 | uint64(v.gen) }

// stateTime returns a bucket's At or a window's From. If a denial changes the state at all,
// it changes this value.
func (e *entry) stateTime() int64 {
	if e.flags&windowed != 0 {
		return e.window().state.From
	}
	return e.state.At
}

// noteDenialLocked records the denial of a bucket or window, and caches it after a streak.
func (s *shard) noteDenialLocked(l *Limit, v *version, e *entry) {
	p := &s.cache
	if p.hash.Load() == e.hash && p.time.Load() != e.stateTime() {
		s.mu.invalidate() // a new window began, or the clock went backwards
	}
	if p.last != uint32(e.hash) {
		p.last = uint32(e.hash)
		p.streak = 0
		return
	}
	p.streak++
	if p.streak >= denyStreak {
		p.streak = 0
		s.publishLocked(l, v, e)
	}
}

// publishLocked replaces the contents of the deny cache with e.
func (s *shard) publishLocked(l *Limit, v *version, e *entry) {
	s.mu.invalidate()
	p := &s.cache
	p.hash.Store(e.hash)
	p.version.Store(v.id(l))
	p.time.Store(e.stateTime())
	if v.Kind == Window {
		w := e.window().state
		p.counts[0].Store(w.Counts[0])
		p.counts[1].Store(w.Counts[1])
		p.retry.Store(v.Window.RetryAfter(w, v.frameAt(w.From), w.From, 1))
	} else {
		p.counts[0].Store(int64(e.state.Rem))
	}
	if l.cachedDenials.Load() == nil {
		l.cachedDenials.CompareAndSwap(nil, new(stripedCounter))
	}
	s.mu.seq.Add(1) // makes the cache valid
}

// denyFromCache tries to deny a take of n ≥ 1 events without locking. seq is the odd
// sequence number that the caller read. If ok is false, the caller must use the locked
// path. The caller counts the denial.
func (s *shard) denyFromCache(seq uint32, l *Limit, v *version, hash uint64, now, n int64) (r Result, ok bool) {
	p := &s.cache
	if p.hash.Load() != hash || p.version.Load() != v.id(l) {
		return r, false
	}
	if v.Kind == Window {
		return s.denyWindowFromCache(seq, l, v, now, n)
	}
	state := bucket.State{At: p.time.Load(), Rem: uint64(p.counts[0].Load())}
	if s.mu.seq.Load() != seq { // the cache changed while it was being read
		return r, false
	}
	if n == 1 {
		r.RetryAfter = v.Bucket.WaitOne(&state, now)
	}
	if r.RetryAfter == 0 { // WaitOne has not denied the take, so try it on the copy
		prev := state
		unrecorded := bucket.Run{}
		r.Remaining, r.RetryAfter = v.Bucket.Spend(&state, &unrecorded, now, n)
		if r.RetryAfter == 0 || state != prev { // allowed, or the clock went backwards
			return Result{}, false
		}
	}
	r.ResetAfter = untilFull(state, now)
	return r, true
}

// denyWindowFromCache is denyFromCache for the cached key of a window.
func (s *shard) denyWindowFromCache(seq uint32, l *Limit, v *version, now, n int64) (r Result, ok bool) {
	p := &s.cache
	var state window.State
	state.From = p.time.Load()
	state.Counts[0] = p.counts[0].Load()
	state.Counts[1] = p.counts[1].Load()
	retry := p.retry.Load()
	wall := l.table.Wall(now)   // under the seqlock, because StepWall changes it together with the state
	if s.mu.seq.Load() != seq { // the cache changed while it was being read
		return r, false
	}
	f := v.frameAt(wall)
	// Rolling the state, or a state that a peer has moved one window ahead, needs the lock.
	if state.From != f.From {
		return r, false
	}
	r.ResetAfter = v.Window.ResetAfter(state, f, wall)
	if n == 1 && retry != window.Never {
		r.RetryAfter = retry - (wall - f.From)
	} else {
		_, r.Remaining, r.RetryAfter = v.Window.Take(&state, f, wall, n)
	}
	return r, r.RetryAfter > 0
}

// stripedCounter spreads a counter over several cache lines to avoid contention. A
// goroutine picks its stripe from its stack address.
type stripedCounter [8]struct {
	saturate.Counter
	_ [56]byte
}

func (s *stripedCounter) add(n int64) {
	var here byte
	at := uint64(uintptr(unsafe.Pointer(&here))) >> 11 // stacks are at least 2 KiB
	s[at*goldenRatio>>61].AddRequest(n)                // the top three bits select one of the eight stripes
}

func (s *stripedCounter) load() (sum int64) {
	if s == nil {
		return 0
	}
	for i := range s {
		sum = saturate.Add(sum, s[i].Load())
	}
	return sum
}
