package sim

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
)

// forgetting drops a joining node's own usage when it merges its donor's counts.
type forgetting struct{ replica.Table }

func (t forgetting) Merge(l *table.Limit, now int64, o table.Other) {
	o.More = nil
	t.Table.Merge(l, now, o)
}

func ownUsageDropped() Mutant {
	return Mutant{Table: func(_ *Node, t replica.Table) replica.Table { return forgetting{t} }}
}

// silent takes a snapshot without flushing the unsent usage in it.
type silent struct{ replica.Table }

func (t silent) Cut(now int64, first, last uint64, _ func(*table.Limit, uint64, table.Row), emit func(*table.Limit, *table.Saved)) {
	t.Table.Cut(now, first, last, func(*table.Limit, uint64, table.Row) {}, emit)
}

func unflushedChunk() Mutant {
	return Mutant{Table: func(_ *Node, t replica.Table) replica.Table { return silent{t} }}
}

// delivered alters frames of one kind as they arrive.
func delivered(kind uint64, alter func(w *World, f frame, data []byte) []byte) Mutant {
	return Mutant{Deliver: func(w *World, _, _ *Node, data []byte) []byte {
		if f := readFrame(data); f.kind == kind {
			return alter(w, f, bytes.Clone(data))
		}
		return data
	}}
}

// noneIsZero treats a peer without a sequence number as one that has applied nothing.
func noneIsZero() Mutant {
	return delivered(welcome, func(_ *World, f frame, data []byte) []byte {
		none, zero := []byte{0xc2, 0x91, 0x92, 0, 0}, []byte{0xc2, 0x91, 0x92, 1, 0}
		return bytes.Replace(data, none, zero, 1)
	})
}

// allLogsAssumedKept makes a joining node report that all members retain their logs for it.
func allLogsAssumedKept() Mutant {
	return delivered(wantFrame, func(w *World, f frame, _ []byte) []byte {
		f.count = 3 // the ask, the chunk, the parts that it has
		f.rest = []byte{0xc2, 0x90 | byte(len(w.nodes))}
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
	return delivered(chunkFrame, func(_ *World, f frame, data []byte) []byte {
		at := bytes.Index(data, f.rest)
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

// discoveredLate has a node join under load, 300 ms before one of the members discovers it.
func discoveredLate(seed uint64, m Mutant) error {
	w := joiners(seed, 3, perSecond(1000, 1000))
	w.Meet(Millisecond)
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
	return w.Quiet(10 * Second)
}

func TestJoinDiscoveredLate(t *testing.T) {
	for seed := range joinSeeds(t) {
		if err := discoveredLate(seed, Mutant{}); err != nil {
			t.Error(err)
		}
	}
}
