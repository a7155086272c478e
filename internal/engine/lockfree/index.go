// Package lockfree has an index that one goroutine writes while others read it without a lock.
package lockfree

import "sync/atomic"

// A Key identifies a value. Hash should be uniform.
type Key struct{ Hash, ID uint64 }

// An Index finds values by a key that they contain. Each method takes keyOf, which returns that key
// and must always be the same function. The zero Index is empty.
//
// Get is safe for concurrent use, also with Set and Delete. Calls of those two must not overlap.
type Index[V any] struct {
	shards  atomic.Pointer[[1 << shardBits]shard[V]] // nil until the first value
	deleted V                                        // its address marks the slot of a deleted value
}

// Shards keep a rebuild short.
const shardBits = 10

// A shard is a hash table with linear probing. A value never moves within a table, so a reader cannot
// miss it. A rebuild fills a new table before it publishes it, and never writes to the old one again.
type shard[V any] struct {
	table      atomic.Pointer[table[V]] // nil if live is 0
	live, used int32                    // used includes deleted values. Invariant: at least one slot is empty, which ends a search.
}

type table[V any] []atomic.Pointer[V]

func shardOf(k Key) uint64 { return k.Hash >> (64 - shardBits) }

// find returns the slot of k and its value or, if it has none, the empty slot that ends the search.
func (x *Index[V]) find(t table[V], k Key, keyOf func(*V) Key) (*atomic.Pointer[V], *V) {
	// Fibonacci hashing mixes the key into 32 bits, which a multiplication then scales to the first slot.
	const golden = 0x9e3779b97f4a7c15
	mixed := (k.Hash ^ k.ID) * golden >> 32
	for i := int(mixed * uint64(len(t)) >> 32); ; i++ {
		if i == len(t) {
			i = 0
		}
		if v := t[i].Load(); v == nil || (v != &x.deleted && keyOf(v) == k) {
			return &t[i], v
		}
	}
}

// lookup is find in the current table of k. slot is nil if there is no table.
func (x *Index[V]) lookup(k Key, keyOf func(*V) Key) (slot *atomic.Pointer[V], v *V) {
	if shards := x.shards.Load(); shards != nil {
		if t := shards[shardOf(k)].table.Load(); t != nil {
			return x.find(*t, k, keyOf)
		}
	}
	return nil, nil
}

// Get returns the value with key k, or nil.
func (x *Index[V]) Get(k Key, keyOf func(*V) Key) *V {
	_, v := x.lookup(k, keyOf)
	return v
}

// Set stores v in place of any value with its key.
func (x *Index[V]) Set(v *V, keyOf func(*V) Key) {
	k := keyOf(v)
	slot, old := x.lookup(k, keyOf)
	if old != nil {
		slot.Store(v)
		return
	}
	if x.shards.Load() == nil {
		x.shards.Store(new([1 << shardBits]shard[V]))
	}
	s := &x.shards.Load()[shardOf(k)]
	s.live++
	s.used++
	if slot == nil || 4*int(s.used) > 3*len(*s.table.Load()) { // no table yet, or over three quarters full
		x.rebuild(s, keyOf)
		slot, _ = x.lookup(k, keyOf)
	}
	slot.Store(v)
}

// Delete removes the value with key k, if there is one.
func (x *Index[V]) Delete(k Key, keyOf func(*V) Key) {
	slot, old := x.lookup(k, keyOf)
	if old == nil {
		return
	}
	slot.Store(&x.deleted)
	s := &x.shards.Load()[shardOf(k)]
	s.live--
	if 4*int(s.live) < len(*s.table.Load()) {
		x.rebuild(s, keyOf)
	}
}

// rebuild gives s a table with two slots for each live value, and none for deleted ones.
func (x *Index[V]) rebuild(s *shard[V], keyOf func(*V) Key) {
	s.used = s.live
	if s.live == 0 {
		s.table.Store(nil)
		return
	}
	next := make(table[V], 2*s.live)
	if old := s.table.Load(); old != nil {
		for i := range *old {
			if v := (*old)[i].Load(); v != nil && v != &x.deleted {
				slot, _ := x.find(next, keyOf(v), keyOf)
				slot.Store(v)
			}
		}
	}
	s.table.Store(&next)
}
