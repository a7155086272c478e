package gossip

import (
	"slices"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// consumeOnEightKeys logs one flush with amount events on each of eight keys, one in every eighth chunk.
func (n *node) consumeOnEightKeys(amount int64) {
	var entries []Entry
	for c := 0; c < Chunks; c += 8 {
		first, _ := Range(c, c+1)
		entries = append(entries, Entry{Limit: 1, Hash: first, N: amount, Start: n.time()})
	}
	n.append(entries)
}

// newCluster returns ready nodes whose usage has been replicated. They have consumed 8×1, 8×2, 8×3… events.
// Each sends a joining node eight chunks at a time.
func newCluster(w *world, nodes int, change ...func(*Config)) (all []*node) {
	w.autoRedial = true
	for i := range nodes {
		all = append(all, w.addNode(string(rune('a'+i)), append(change, joins(i == 0))...))
		all[i].chunksPerResponse = 8
	}
	connect(all...)
	w.runFor(3000 * ms)
	for i, n := range all {
		n.consumeOnEightKeys(int64(i) + 1)
	}
	w.runFor(1000 * ms)
	return all
}

// runUntilChunks runs in steps of 1 ms until n has loaded the given number of chunks, or is ready. It calls
// each before every step.
func (w *world) runUntilChunks(n *node, chunks int, each func()) {
	w.t.Helper()
	for range 20_000 {
		if !n.Joining() || n.Loaded() >= chunks {
			return
		}
		each()
		w.runFor(ms)
	}
	w.t.Fatalf("%s has %d chunks, want %d", n.name, n.Loaded(), chunks)
}

// checkConverged checks that the nodes agree on every key, and count want events in total. They must be
// ready, with all sessions established, all logs acknowledged and nothing lost.
func (w *world) checkConverged(want int64, nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		counts, first := n.counts(), nodes[0].counts()
		for hash, v := range first {
			if counts[hash] != v {
				w.t.Errorf("%s counts %d on key %x, want the same as %s: %d", n.name, counts[hash], hash, nodes[0].name, v)
			}
		}
		if got := n.sum(); got != want || n.Joining() || n.Lost() > 0 || !n.Quiet() || !n.Heard() {
			w.t.Errorf("%s: got %d events, want %d; got joining %v, lost %d, quiet %v, all sessions established %v; want false, 0, true, true", n.name, got, want, n.Joining(), n.Lost(), n.Quiet(), n.Heard())
		}
	}
}

// donorOf returns n's current donor among all, or nil if it has none.
func (n *node) donorOf(all []*node) *node {
	if n.join == nil || n.join.donor == 0 {
		return nil
	}
	i := slices.IndexFunc(all, func(m *node) bool { return m.id == n.join.donor })
	return all[i]
}

// donors returns the nodes that have sent n chunks, in order.
func (n *node) donors() (donors []uint64) {
	for _, c := range n.chunks {
		donors = append(donors, c.Donor)
	}
	return slices.Compact(donors)
}

// retainedNumbers returns the sequence numbers from which each origin retains its log for the joining node.
func (n *node) retainedNumbers() (numbers []originSeq) {
	for _, origin := range n.origins() {
		numbers = append(numbers, originSeq{origin: origin, seqNum: seqNum{seqKnown, n.sources[origin].retainedFrom}})
	}
	return numbers
}

// If the donor dies at any point of the transfer, another donor sends the rest, whether or not membership
// reports the death. All nodes keep consuming, so each chunk continues from its own sequence numbers.
func TestDonorDiesHalfWay(t *testing.T) {
	testkit.Long(t)
	for _, deathReported := range []bool{true, false} {
		for at := 8; at < Chunks; at += 8 {
			w := newWorld(t)
			all := newCluster(w, 3)
			n := w.addNode("n", joins(false))
			total := int64(8 * (1 + 2 + 3))
			connect(append(all, n)...)
			w.runUntilChunks(n, at, func() {
				n.consumeOnEightKeys(1000)
				total += 8 * 1000
			})
			donor := n.donorOf(all)
			w.crash(donor)
			all = slices.DeleteFunc(all, func(m *node) bool { return m == donor })
			if deathReported {
				n.closeStream(donor)
				n.markDead(donor)
			}
			step := 0
			w.runUntilChunks(n, Chunks, func() {
				if step++; step > 20 && step%100 > 0 {
					return
				}
				for i, m := range append(all, n) {
					m.consumeOnEightKeys(10 << i)
					total += 8 * 10 << i
				}
			})
			if n.join != nil || n.missing > 0 {
				t.Fatalf("at %d: joining %v, %d chunks missing; want false, 0", at, n.Joining(), n.missing)
			}
			if got := len(n.donors()); got != 2 {
				t.Errorf("at %d: got chunks from %d donors, want 2", at, got)
			}
			if n.sources[all[0].id].applied.each == nil {
				t.Error("setup: all chunks have the same applied number, want different ones")
			}
			for _, m := range append(all, n) {
				m.closeStream(donor)
				m.markDead(donor)
			}
			w.runFor(5000 * ms)
			w.checkConverged(total, append(all, n)...)
		}
	}
}

// A joining node survives an invalid chunk from a donor that has left gracefully, and whose link is therefore
// gone.
func TestInvalidChunkFromDonorThatLeft(t *testing.T) {
	w := newWorld(t)
	all := newCluster(w, 2)
	n := w.addNode("n", joins(false))
	connect(append(all, n)...)
	w.runUntilChunks(n, 8, func() {})
	donor := n.donorOf(all)
	s := n.sources[donor.id]
	h := header{kind: kindChunk, origin: donor.id, peer: n.id, session: s.session, nonce: s.nonce}
	for _, frame := range [][]byte{
		encodeFrame(header{kind: kindGoodbye, origin: donor.id, peer: n.id}, nil),
		encodeChunk(h, &chunk{Request: n.join.request, From: n.join.chunk, To: Chunks, Parts: 1, Numbers: n.retainedNumbers()}, []byte{0xc0}),
	} {
		_ = n.Receive(w.now, donor.id, frame)
	}
	n.collect()
	if n.donorOf(all) == donor {
		t.Error("the node that left is still the donor, want another")
	}
	w.runUntilChunks(n, Chunks, func() {})
	w.runFor(1000 * ms)
	w.checkConverged(8*3, append(all, n)...)
}

// If a donor's response is invalid or too large, the joining node tries another donor instead of
// repeating the request.
func TestInvalidResponseChangesTheDonor(t *testing.T) {
	for name, response := range map[string]func(*node, header) []byte{
		"malformed rows": func(n *node, h header) []byte {
			return encodeChunk(h, &chunk{Request: n.join.request, From: n.join.chunk, To: Chunks, Parts: 1, Numbers: n.retainedNumbers()}, []byte{0xc0})
		},
		"a key of another chunk": func(n *node, h header) []byte {
			body := encodeRows(0, nil, []Row{{Limit: 1, Hash: 1}}, nil, 1000)[0]
			return encodeChunk(h, &chunk{Request: n.join.request, From: n.join.chunk, To: Chunks, Parts: 1, Numbers: n.retainedNumbers()}, body)
		},
		"endless parts": func(n *node, h header) []byte {
			return encodeChunk(h, &chunk{Request: n.join.request, From: n.join.chunk, To: Chunks, Part: len(n.join.transfer.bodies), Parts: 1 << 20}, make([]byte, 1<<20))
		},
	} {
		w := newWorld(t)
		all := newCluster(w, 2)
		n := w.addNode("n", joins(false))
		connect(append(all, n)...)
		w.runUntilChunks(n, 8, func() {})
		donor := n.donorOf(all)
		w.intercept(sentBy(donor, kindChunk))
		s, chunksBefore := n.sources[donor.id], len(n.chunks)
		h := header{kind: kindChunk, origin: donor.id, peer: n.id, session: s.session, nonce: s.nonce}
		var err error
		for i := 0; i < 100 && err == nil; i++ {
			err = n.Receive(w.now, donor.id, response(n, h))
			n.collect()
		}
		if err == nil || len(n.chunks) > chunksBefore {
			t.Errorf("%s: got error %v, %d chunks merged; want an error and 0", name, err, len(n.chunks)-chunksBefore)
		}
		w.runUntilChunks(n, Chunks, func() {
			_ = n.Receive(w.now, donor.id, response(n, h)) // the first donor keeps sending
			n.collect()
		})
		if got := n.donors(); len(got) != 2 || n.missing > 0 {
			t.Errorf("%s: got donors %v, %d chunks missing; want two donors and 0", name, got, n.missing)
		}
		w.runFor(1000 * ms)
		w.checkConverged(8*3, append(all, n)...)
	}
}

// Each part of a donor's response counts once, even if parts are lost, duplicated or reordered.
func TestChunkPartsCountOnce(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size(8, 40, 40)) {
		w := newSeededWorld(t, seed)
		all := newCluster(w, 2, func(c *Config) { c.MaxFrame, c.Window = 100, 2 })
		var entries []Entry
		for i := range 60 {
			entries = append(entries, Entry{Limit: 1, Hash: uint64(i) << 53, N: 1, Start: w.now})
		}
		all[0].append(entries)
		w.runFor(1000 * ms)
		n := w.addNode("n", joins(false))
		connect(append(all, n)...)
		for range 4000 {
			if !n.Joining() {
				break
			}
			for _, m := range w.nodes() {
				m.tick()
			}
			due := w.interceptAll()
			w.rand.Shuffle(len(due), func(i, j int) {
				if w.rand.IntN(3) == 0 {
					due[i], due[j] = due[j], due[i]
				}
			})
			w.now += ms
			for _, p := range due {
				for range []int{1, 1, 1, 0, 2}[w.rand.IntN(5)] {
					w.deliver(p)
				}
			}
		}
		w.runFor(3000 * ms)
		w.checkConverged(8*3+60, append(all, n)...)
		if n.missing > 0 {
			t.Errorf("seed %d: %d chunks missing, want 0", seed, n.missing)
		}
	}
}

// If no donor responds in time, the joining node becomes ready with what it has, reports that, and
// receives all later updates. Its counts never exceed the true usage.
func TestJoinDeadline(t *testing.T) {
	for _, chunks := range []int{0, 8, 32} {
		w := newWorld(t)
		w.skipRepair = true
		all := newCluster(w, 3)
		n := w.addNode("n", joins(false), func(c *Config) { c.JoinTimeout = 4000 * ms })
		connect(append(all, n)...)
		w.runUntilChunks(n, chunks, func() {})
		began := w.now
		for range 5000 {
			w.intercept(func(p packet) bool { return p.frame().header.kind == kindChunk })
			w.runFor(ms)
		}
		if n.Joining() || n.Missing() != Chunks-chunks || w.now-began < 4000*ms {
			t.Errorf("got joining %v, %d chunks missing, want %d", n.Joining(), n.Missing(), Chunks-chunks)
		}
		if !slices.ContainsFunc(n.notes, func(m Note) bool { return strings.Contains(m.Text, "state transfer timed out") }) {
			t.Errorf("got notes %v, want one that the state transfer timed out", n.notes)
		}
		before := n.sum()
		if want := int64(chunks / 8 * 6); before < want || before > 8*6 {
			t.Errorf("has %d, want %d to %d", before, want, 8*6)
		}
		for _, m := range append(all, n) {
			m.consumeOnEightKeys(100)
		}
		w.runFor(2000 * ms)
		if got := n.sum() - before; got != 4*8*100 {
			t.Errorf("applied %d events after the timeout, want %d", got, 4*8*100)
		}
		w.resumeRepair()
		if got, want := n.sum(), int64(8*6+4*8*100); got != want {
			t.Errorf("has %d after repair, want %d", got, want)
		}
	}
}
