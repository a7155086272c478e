package sim

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
)

// This file has the mutants for joins and state files. A [Mutant] is a deliberate bug, which the simulator's
// checks must detect. TestMutants runs them.

// usageDroppingTable drops a joining node's own usage when it merges its donor's counts.
type usageDroppingTable struct{ replica.Table }

func (t usageDroppingTable) Merge(l *table.Limit, now int64, o table.Other) {
	o.More = nil
	t.Table.Merge(l, now, o)
}

// ownUsageDropped gives every node a usageDroppingTable.
func ownUsageDropped() Mutant {
	return Mutant{Table: func(_ *Node, t replica.Table) replica.Table { return usageDroppingTable{t} }}
}

// nonFlushingTable takes a snapshot without flushing the unsent usage in it.
type nonFlushingTable struct{ replica.Table }

func (t nonFlushingTable) Cut(now int64, first, last uint64, _ func(*table.Limit, uint64, table.Row), emit func(*table.Limit, *table.Saved)) {
	t.Table.Cut(now, first, last, func(*table.Limit, uint64, table.Row) {}, emit)
}

// unflushedChunk gives every node a nonFlushingTable.
func unflushedChunk() Mutant {
	return Mutant{Table: func(_ *Node, t replica.Table) replica.Table { return nonFlushingTable{t} }}
}

// alterFrames returns a mutant that alters frames of one kind as they arrive.
func alterFrames(kind uint64, alter func(w *World, f frame, data []byte) []byte) Mutant {
	return Mutant{Deliver: func(w *World, _, _ *Node, data []byte) []byte {
		if f := readFrame(data); f.kind == kind {
			return alter(w, f, bytes.Clone(data))
		}
		return data
	}}
}

// missingNumberAsZero treats a peer without an applied sequence number as one that has applied nothing.
func missingNumberAsZero() Mutant {
	return alterFrames(welcome, func(_ *World, f frame, data []byte) []byte {
		none, zero := []byte{0xc2, 0x91, 0x92, 0, 0}, []byte{0xc2, 0x91, 0x92, 1, 0}
		return bytes.Replace(data, none, zero, 1)
	})
}

// allLogsAssumedKept makes a joining node report that all members retain their logs for it.
func allLogsAssumedKept() Mutant {
	return alterFrames(wantFrame, func(w *World, f frame, _ []byte) []byte {
		f.count = 3                                      // keeps the request ID, the chunk, and the parts that the node has
		f.rest = []byte{0xc2, 0x90 | byte(len(w.nodes))} // msgpack: false, then an array of every node's ID
		for _, n := range w.nodes {
			f.rest = binary.BigEndian.AppendUint64(append(f.rest, 0xcf), n.id)
		}
		return forge(f, 10)
	})
}

// firstRepairRequest is above the IDs of a join's requests.
const firstRepairRequest = 1 << 32

// staleChunkNumbers lowers the sequence numbers in a state transfer by one.
func staleChunkNumbers() Mutant {
	return alterFrames(chunkFrame, func(_ *World, f frame, data []byte) []byte {
		at := bytes.Index(data, f.rest)
		// In msgpack, 0x90 to 0x9f begin a short array, and 0xcf a uint64. Each entry of the vector is an array of
		// four (0x94) that starts with an origin's ID and its sequence number.
		if at < 0 || f.fields[0] >= firstRepairRequest || len(f.rest) == 0 || f.rest[0] < 0x90 || f.rest[0] > 0x9f {
			return data
		}
		for vector := data[at+1:]; len(vector) > 11 && vector[0] == 0x94 && vector[1] == 0xcf; {
			number := vector[10:]
			if number[0] > 0 && number[0] < 0x80 {
				number[0]--
			}
			next := bytes.Index(number, []byte{0x94, 0xcf})
			if next < 0 {
				break
			}
			vector = number[next:]
		}
		return data
	})
}

// staleFileNumbers lowers the sequence numbers in a state file by one.
func staleFileNumbers() Mutant {
	return Mutant{File: func(f *file) {
		for _, p := range f.parts {
			for i := range p.Vector {
				if p.Vector[i].Number > 0 {
					p.Vector[i].Number--
				}
			}
		}
	}}
}

// fileWithoutHolds counts a state file's holds again, although its rows include them.
func fileWithoutHolds() Mutant {
	return Mutant{File: func(f *file) {
		for _, p := range f.parts {
			for i := range p.holds {
				p.holds[i].charged = 0
			}
		}
	}}
}

// runLateDiscovery has a node join under load, 300 ms before one of the members discovers it.
func runLateDiscovery(seed uint64, m Mutant) error {
	w := joiningCluster(seed, 3, perSecond(1000, 1000))
	w.DiscoverAll(Millisecond)
	_ = w.Run(2 * Second)
	w.crash(2)
	w.nodes[0].down(w.nodes[2])
	w.nodes[1].down(w.nodes[2])
	w.opts.Mutant = m
	w.Drive(Load{PerSecond: 300}, Second)
	_ = w.Run(200 * Millisecond)
	n := w.startNode(2, Second-w.now, nil)
	w.nodes[2] = n
	for i, member := range w.nodes[:2] {
		w.After(int64(i)*300*Millisecond, func() { n.meet(member); member.meet(n) })
	}
	_ = w.Run(Second)
	return w.Converge(10 * Second)
}

// No usage is lost if one member discovers a joining node later than the other.
func TestJoinDiscoveredLate(t *testing.T) {
	for seed := range joinSeeds(t) {
		if err := runLateDiscovery(seed, Mutant{}); err != nil {
			t.Error(err)
		}
	}
}
