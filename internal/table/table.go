package table

import (
	"math/bits"
	"sync/atomic"
	"unsafe"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/window"
)

const (
	// DefaultMaxKeys is the bound of entries if the configuration names none.
	DefaultMaxKeys = 1_000_000
	// DefaultMaxLimits is the bound of limits if the configuration names none.
	DefaultMaxLimits = 10_000

	keysPerShard = 1024 // at most, on average, in a full table of up to maxShards
	maxShards    = 1 << 16
)

// Config is the configuration of a [Table]. The zero value is usable.
type Config struct {
	// MaxKeys is the most entries the table holds at a time; 0 means DefaultMaxKeys.
	// One overflow entry a limit comes on top.
	MaxKeys int

	// MaxLimits is the most limits the table knows, defined and learned; 0 means
	// DefaultMaxLimits.
	MaxLimits int

	// Seed is the secret behind the hash of keys, the same on all nodes. Who knows it
	// can choose two keys that share a budget.
	Seed [16]byte

	// Record says that what is taken from shared limits is kept for peers, to be
	// fetched by Drain. A node without peers leaves it off.
	Record bool

	// Poke is called when an entry becomes urgent and none has since the last Drain
	// began. It runs on the taker's goroutine without any lock held and must not
	// block. It may be nil.
	Poke func()
}

// Table is a bounded map from (limit, hash of key) to the state of the key.
// Make one with New.
type Table struct {
	shards []shard
	shift  uint // a key's shard is hash >> 1 >> shift
	dirty  bitmap
	urgent bitmap

	maxKeys  int64
	maxShard int // entries in one shard; only hashes that were not drawn evenly reach it
	record   bool
	pokeFunc func()

	wall  atomic.Int64 // cluster time − now
	twoN  atomic.Int64 // 2 × nodes, for the rule of urgency
	poked atomic.Bool  // an entry became urgent since the last drain began
	swept atomic.Uint32

	keys       atomic.Int64 // entries, without overflow entries; ≤ maxKeys but for moments
	evicted    atomic.Int64
	overflowed atomic.Int64
	forgiven   counter
	bans       atomic.Int64

	registry
}

// New makes an empty table.
func New(cfg Config) *Table {
	if cfg.MaxKeys <= 0 {
		cfg.MaxKeys = DefaultMaxKeys
	}
	if cfg.MaxLimits <= 0 {
		cfg.MaxLimits = DefaultMaxLimits
	}
	n := shardsFor(cfg.MaxKeys)
	t := &Table{
		shards:   make([]shard, n),
		shift:    uint(63 - bits.TrailingZeros(uint(n))),
		dirty:    newBitmap(n),
		urgent:   newBitmap(n),
		maxKeys:  int64(cfg.MaxKeys),
		maxShard: max(2*keysPerShard, 2*(cfg.MaxKeys/n)),
		record:   cfg.Record,
		pokeFunc: cfg.Poke,
	}
	t.registry.init(cfg.MaxLimits, cfg.Seed)
	for i := range t.shards {
		t.shards[i].init(i)
	}
	t.SetNodes(1)
	return t
}

// shardsFor is the least power of two of shards that keeps them at keysPerShard.
func shardsFor(maxKeys int) int {
	n := 1
	for n < maxShards && n*keysPerShard < maxKeys {
		n *= 2
	}
	return n
}

// SetNodes tells the table how many nodes, itself included, share its limits. The
// more there are, the less may stay unsent before it is urgent.
func (t *Table) SetNodes(n int) { t.twoN.Store(2 * int64(min(max(n, 1), 1<<20))) }

func (t *Table) place(hash uint64) uint64 { return hash >> 1 >> (t.shift & 63) }

func (t *Table) shard(hash uint64) *shard { return &t.shards[t.place(hash)] }

// Stats are counters and gauges of a table. The counters saturate.
type Stats struct {
	Keys    int // entries in use, overflow entries not counted
	MaxKeys int
	Limits  int // defined and learned
	Bans    int // of keys, those that are over but not swept yet included

	Evicted    int64 // entries dropped for a fresh key although they carried something
	Overflowed int64 // takes and charges put on a limit's overflow entry
	Forgiven   int64 // events of charges cut off by the bound on debt
}

// Stats returns the present figures.
func (t *Table) Stats() Stats {
	return Stats{
		Keys:       int(min(t.keys.Load(), t.maxKeys)),
		MaxKeys:    int(t.maxKeys),
		Limits:     len(*t.limits.Load()),
		Bans:       int(t.bans.Load()),
		Evicted:    t.evicted.Load(),
		Overflowed: t.overflowed.Load(),
		Forgiven:   t.forgiven.load(),
	}
}

// Nodes is what SetNodes said last.
func (t *Table) Nodes() int { return int(t.twoN.Load() / 2) }

// spins is how often a taker looks again before it queues for a shard's lock. The lock
// is held for a fraction of what it costs to queue.
const spins = 32

// shard is one part of the table: a lock and a small hash table of its own, in three
// cache lines, of which most takes need two.
type shard struct {
	mu latch
	slots
	tally
	urgentSince int64  // now of the take or charge that made the first urgent entry urgent
	dirtyCount  int32  // entries with something unsent
	urgentCount int32  // of these, the urgent
	aside       *aside // nil until something does not fit an entry

	put   notice
	index int32 // the shard's number
	_     [12]byte
}

func (s *shard) init(index int) {
	s.index = int32(index)
	s.slots = none
}

// wait is mu.Lock for a taker who found the lock taken.
func (s *shard) wait() {
	s.queue()
	s.mu.retract()
}

// queue is wait, but leaves the notice up.
func (s *shard) queue() {
	for range spins {
		if s.mu.Mutex.TryLock() {
			return
		}
	}
	s.mu.Mutex.Lock()
}

// bitmap has a bit a shard: which ones have something to drain. A bit may be set
// though nothing is there, never the other way round once the shard's lock is free.
type bitmap []atomic.Uint64

func newBitmap(shards int) bitmap { return make(bitmap, (shards+63)/64) }

func (b bitmap) set(shard int32) { b[shard>>6].Or(1 << (shard & 63)) }

// SetWall sets cluster time, from which windows are cut: the caller's now + offset, in
// nanoseconds since the Unix epoch. It is 0 in a new table.
func (t *Table) SetWall(offset int64) { t.wall.Store(offset) }

// Wall is the cluster time at now.
func (t *Table) Wall(now int64) int64 { return saturate.Add(now, t.wall.Load()) }

// monotonic is the inverse of Wall.
func (t *Table) monotonic(wall int64) int64 { return saturate.Sub(wall, t.wall.Load()) }

// minKept is the length, in nanoseconds, of windows whose frame is worth keeping.
const minKept = 1_000_000_000

// frames are those of a limit that were looked at last.
type frames struct{ newer, older window.Frame }

// frameAt is the frame of a moment of cluster time: a division, and more for calendars,
// unless it is one of the last.
func (v *version) frameAt(wall int64) window.Frame {
	if k := v.frames.Load(); k != nil && k.newer.Contains(wall) {
		return k.newer
	}
	return v.cut(wall)
}

func (v *version) cut(wall int64) window.Frame {
	known := v.frames.Load()
	if known != nil && known.older.Contains(wall) {
		return known.older
	}
	f := v.Window.Frame(wall)
	if f.To-f.From < minKept {
		return f
	}
	k := &frames{newer: f}
	if known != nil {
		k.older = known.newer
		if k.older.From > k.newer.From {
			k.newer, k.older = k.older, k.newer
		}
	}
	v.frames.Store(k)
	return f
}

// Row is an amount of events, negative for a refund, on its way out or in. That of a
// window is named by where the window lies: Start in cluster time, and Per, its length.
// Any other has Per 0, and Start is when the events were spent, on this node's clock: for
// a bucket the effective start of the run ([bucket.Limit.Start]), for a log its last.
type Row struct{ N, Start, Per int64 }

// Mark is when and where a take at now lands, to refund it by. N is 0.
func (t *Table) Mark(l *Limit, now int64) Row {
	return t.mark(l.current.Load(), now)
}

func (t *Table) mark(v *version, now int64) Row {
	if v.Kind != Window {
		return Row{Start: now}
	}
	f := v.frameAt(t.Wall(now))
	return Row{Start: f.From, Per: f.To - f.From}
}

// Bytes is how much memory the table takes, about: shards, slots, logs, bans and what is kept
// aside. It locks one shard after the other.
func (t *Table) Bytes() int64 {
	bytes := len(t.shards) * int(unsafe.Sizeof(shard{}))
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		if s.used > 0 || s.most > 0 {
			bytes += len(s.entries)*int(unsafe.Sizeof(entry{})) + len(s.groups)*int(unsafe.Sizeof(group{}))
		}
		if s.aside != nil {
			bytes += s.aside.bytes()
		}
		s.mu.Unlock()
	}
	return int64(bytes)
}

func (a *aside) bytes() int {
	const header = int(unsafe.Sizeof(window.Log{}))
	bytes := int(unsafe.Sizeof(*a)) + len(a.bans)*int(unsafe.Sizeof(banID{})+8) + cap(a.left)*int(unsafe.Sizeof(row{}))
	for _, log := range a.logs.logs {
		bytes += header + cap(log)*int(unsafe.Sizeof(window.Event{}))
	}
	return bytes + cap(a.logs.free)*4
}
