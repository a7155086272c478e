package gossip

import "testing"

// A doubt is a node's note that its count of a key may be wrong, here because it applied an update late. Of
// two copies that include the same updates, repair prefers the one with less doubt.

// A key that received a late update stays in doubt until it is copied from a peer without that doubt. Peers
// with the same doubt are copied at most maxDoubtCopies times.
func TestDoubtOutlastsEquallyLatePeers(t *testing.T) {
	const hash = 1
	g, s := New(Config{}), &source{}
	var late doubt
	late.add(hash)
	g.repair.markLate(hash)
	compare := func(theirs doubt, whole bool) {
		g.repair.updateDoubts(1, s, &Comparison{Whole: whole, ours: g.repair.doubts[:1], theirs: []doubt{theirs}})
	}

	for range maxDoubtCopies {
		compare(late, true)
	}
	compare(late, false)
	if s.repair.due != 0 {
		t.Error("a peer with the same doubt is copied again")
	}
	compare(doubt{}, false)
	if doubted, _ := g.Doubted(hash); !doubted || s.repair.due&s.repair.whole != 1 {
		t.Errorf("after a sample of a better peer: doubted %v, %+v; want the chunk copied", doubted, s.repair)
	}
	compare(doubt{}, true)
	if doubted, _ := g.Doubted(hash); doubted {
		t.Error("the key is still doubted after the copy")
	}
}
