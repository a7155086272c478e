// Package table holds the in-memory state of every key: its token bucket, window counts or
// sliding log, and the local usage that has not yet been replicated to peers.
//
// Each operation locks one of many small shards and works on one entry, found by a keyed
// hash of the key. The table never stores the key itself. An entry is 64 bytes with no
// pointers, so it occupies one cache line and the garbage collector does not scan it.
// Sliding logs, bans, overrides and deltas that do not fit in an entry live in side data.
// The number of entries is bounded; [Table.Take] describes eviction.
//
// # Terms
//
// An entry is dirty while it has an unsent delta: local usage that [Table.Drain] has not
// yet flushed. It is urgent when that delta is large relative to the remaining budget. To
// charge a key is to apply a delta without checking the limit.
//
// An absent key has its full budget. An entry is idle, and can be removed, when it is not
// dirty and its bucket is full or its events have expired.
//
// # Time and concurrency
//
// The package reads no clock and starts no goroutine. Times are non-negative nanoseconds
// on the caller's monotonic clock. All exported methods are safe for concurrent use.
//
// Shards are locked in index order ([Table.TakeAll], [Table.Drain]). The registry lock is
// never held together with a shard lock. Callbacks run with no lock held.
package table
