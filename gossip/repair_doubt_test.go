package gossip

import "testing"

// A doubt is a node's note that its count of a key may be wrong, here because it applied an update late. Of
// two copies that include the same updates, repair prefers the one with less doubt.

// A key that received a late update stays in doubt until it is copied from a peer without that doubt. Peers
// with the same doubt are copied at most maxDoubtCopies times.
func TestDoubtOutlastsEquallyLatePeers(t *testing.T) {
	const hash, now = 1, 1
	const wholeChunk, sample = true, false
	const firstChunk chunkSet = 1 // which has the key
	g, peer := New(Config{}), &source{}
	var late doubt
	late.add(hash)
	g.repair.markLate(hash)
	compare := func(theirs doubt, whole bool) {
		g.repair.updateDoubts(now, peer, &Comparison{Whole: whole, ours: g.repair.doubts[:1], theirs: []doubt{theirs}})
	}

	for range maxDoubtCopies {
		compare(late, wholeChunk)
	}
	compare(late, sample)
	if peer.repair.due != 0 {
		t.Error("another copy from a peer with the same doubt is due, want none")
	}

	compare(doubt{}, sample)
	if doubted, _ := g.Doubted(hash); !doubted || peer.repair.due&peer.repair.whole != firstChunk {
		t.Errorf("after a sample of a better peer: doubted %v, %+v; want the chunk copied", doubted, peer.repair)
	}

	compare(doubt{}, wholeChunk)
	if doubted, _ := g.Doubted(hash); doubted {
		t.Error("the key is still doubted after the copy, want the doubt cleared")
	}
}
