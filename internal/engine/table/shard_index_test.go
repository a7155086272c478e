package table

import (
	"math/rand/v2"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/testkit"
)

// A key is dirty while it has an unsent delta, and urgent if that delta is so large, relative to the remaining
// events, that it must be sent before the next periodic flush.

// A shard's hash index behaves like a map through inserts, removals and resizes, also when hashes
// collide.
func TestCellsAgainstMap(t *testing.T) {
	type id struct {
		hash  uint64
		limit uint32
	}
	for seed := range testkit.Seeds(t, 20) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		var index cells
		index.resize(0)
		want := map[id]int64{}
		ids := make([]id, 300)
		for i := range ids {
			ids[i] = id{rnd.Uint64(), uint32(1 + rnd.IntN(2))}
			switch seed % 4 {
			case 1: // equal tags, which are the bits that a search compares first
				ids[i].hash &^= 0x7f << 40
			case 2: // searches start at only three groups, and are long
				ids[i].hash = ids[i].hash&^0xffffffff | uint64(rnd.IntN(3))<<30
			case 3: // one hash under two limits
				ids[i].hash = ids[i/2*2].hash
				ids[i].limit = uint32(1 + i%2)
			}
		}

		for range 20_000 {
			key := ids[rnd.IntN(len(ids))]
			i := index.find(key.hash, key.limit)
			if at, ok := want[key]; ok != (i >= 0) || ok && index.entries[i].state.At != at {
				t.Fatalf("seed %d: find %v: cell %d, want it there: %v", seed, key, i, ok)
			}

			switch {
			case i >= 0 && rnd.IntN(2) == 0:
				index.remove(i)
				delete(want, key)
			case i < 0:
				if index.available() == 0 {
					index.resize(sizeFor(int(index.used) + 1 + rnd.IntN(40)))
				}
				value := rnd.Int64()
				i = index.place(key.hash)
				index.entries[i] = entry{hash: key.hash, header: header{limit: key.limit}, bucketBody: bucketBody{state: bucket.State{At: value}}}
				want[key] = value
			case rnd.IntN(100) == 0:
				index.resize(sizeFor(int(index.used)))
			}

			if int(index.used) != len(want) {
				t.Fatalf("seed %d: %d used, want %d", seed, index.used, len(want))
			}
		}

		// Removing all entries leaves no trace in the groups.
		for i := range index.entries {
			if index.groups[i/groupCells].occupied()&cellBit(i) != 0 {
				index.remove(i)
			}
		}

		for i, g := range index.groups {
			if g != (group{}) {
				t.Fatalf("seed %d: emptied, group %d is %+v, want zero", seed, i, g)
			}
		}
	}
}

// Each entry notes in unsent.N which bits it must keep: 0 for none, 1 for dirty, and 2 for dirty and urgent.
func TestResizeKeepsDirtyAndUrgentBits(t *testing.T) {
	var index cells
	index.resize(0)
	rnd := testkit.Rand(t)
	for i := range 200 {
		if index.available() == 0 {
			index.resize(sizeFor(int(index.used) + 1))
		}
		hash := rnd.Uint64()
		cell := index.place(hash)
		index.entries[cell] = entry{hash: hash, bucketBody: bucketBody{unsent: bucket.Run{N: int64(i % 3)}}}
		if i%3 > 0 {
			index.groups[cell/groupCells].dirty |= cellBit(cell)
		}
		if i%3 > 1 {
			index.groups[cell/groupCells].urgent |= cellBit(cell)
		}
	}

	for i := range index.entries {
		g := index.groups[i/groupCells]
		dirty, urgent := g.dirty&cellBit(i) != 0, g.urgent&cellBit(i) != 0
		if n := index.entries[i].unsent.N; dirty != (n > 0) || urgent != (n > 1) {
			t.Errorf("cell %d: dirty %v, urgent %v, want %v, %v", i, dirty, urgent, n > 0, n > 1)
		}
	}
}
