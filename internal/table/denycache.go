package table

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
)

// A key under attack is refused by reading alone. When a shard has refused the same key a
// few times in a row it puts up a notice: a copy of the state of that key's bucket, which
// takes read without the lock and decide on. Whoever gets the lock takes the notice down
// before he does anything, but for a take that is refused. So a notice that is up says what
// the entry says, and a refusal decided by it is one that the lock would have led to.

// latch is a shard's mutex with the number of its notice.
type latch struct {
	sync.Mutex
	notice atomic.Uint32 // odd: it is up. It grows with the lock held, whenever that changes
}

// Lock locks and takes the notice down.
func (m *latch) Lock() {
	m.Mutex.Lock()
	m.retract()
}

// TryLock is Lock if nobody has the lock.
func (m *latch) TryLock() bool {
	ok := m.Mutex.TryLock()
	if ok {
		m.retract()
	}
	return ok
}

// retract takes the notice down, with the lock held.
func (m *latch) retract() {
	if up := m.notice.Load(); up&1 != 0 {
		m.notice.Store(up + 1)
	}
}

// patience is how often in a row a key is refused before that is worth a notice.
const patience = 4

// notice is what a shard has put up, if latch.notice says that it has.
type notice struct {
	hash    atomic.Uint64
	version atomic.Uint64 // by which the state is to be read: see version.mark
	at      atomic.Int64
	rem     atomic.Uint64

	last uint64 // the key that was refused last; with the lock held
	row  uint32 // how often since then, and no other; < patience
}

// mark names the definition of a limit.
func (v *version) mark(l *Limit) uint64 { return uint64(l.index)<<16 | uint64(v.gen) }

// refusedLocked is told of a refused take of a bucket, with the shard locked.
func (s *shard) refusedLocked(l *Limit, v *version, e *entry) {
	p := &s.put
	if p.hash.Load() == e.hash && p.at.Load() != e.state.At {
		s.mu.retract() // the clock went back, and with it the state
	}
	if p.last != e.hash {
		p.last, p.row = e.hash, 0
	} else if p.row++; p.row >= patience {
		p.row = 0
		s.putUp(l, v, e)
	}
}

// putUp puts up the notice of a key, instead of another's.
func (s *shard) putUp(l *Limit, v *version, e *entry) {
	s.mu.retract()
	p := &s.put
	p.hash.Store(e.hash)
	p.version.Store(v.mark(l))
	p.at.Store(e.state.At)
	p.rem.Store(e.state.Rem)
	if l.refusals.Load() == nil {
		l.refusals.CompareAndSwap(nil, new(parted))
	}
	s.mu.notice.Add(1)
}

// refuse decides on a take of n ≥ 1 events by the notice with this number, without the lock.
// It reports false where the take is none that the notice refuses.
func (s *shard) refuse(up uint32, l *Limit, v *version, hash uint64, now, n int64) (r Result, ok bool) {
	p := &s.put
	if p.hash.Load() != hash || p.version.Load() != v.mark(l) {
		return r, false
	}
	state := bucket.State{At: p.at.Load(), Rem: p.rem.Load()}
	if s.mu.notice.Load() != up {
		return r, false
	}
	if n == 1 {
		r.RetryAfter = v.Bucket.WaitOne(&state, now)
	}
	if r.RetryAfter == 0 {
		was, none := state, bucket.Run{}
		r.Remaining, r.RetryAfter = v.Bucket.Spend(&state, &none, now, n)
		if r.RetryAfter == 0 || state != was { // the clock may have gone back
			return Result{}, false
		}
	}
	r.ResetAfter = until(state, now)
	l.refusals.Load().add(n)
	return r, true
}

// parted is a counter for many processors at once. It has some parts, each in a cache line
// of its own, and a goroutine adds to the one that its stack's address picks.
type parted [8]struct {
	counter
	_ [56]byte
}

func (s *parted) add(n int64) {
	var here byte
	at := uint64(uintptr(unsafe.Pointer(&here))) >> 11 // no stack is smaller
	s[at*0x9e3779b97f4a7c15>>61].add(n)
}

func (s *parted) load() (sum int64) {
	if s == nil {
		return 0
	}
	for i := range s {
		sum = saturate.Add(sum, s[i].load())
	}
	return sum
}
