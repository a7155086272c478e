package sim

import (
	"fmt"
	"strings"
	"testing"
)

// When the oracle finds a wrong count, its error lists the latest operations on that key, and on no other.
func TestWrongCountPrintsTheKeysOperations(t *testing.T) {
	w := threeNodes(Limit{Name: "api", Events: 1000, Per: hour, Keys: 2, Algorithm: FixedWindow})
	for range maxHistory {
		w.Take(node0, Request{Key: secondKey, N: 1})
	}
	w.Take(node1, Request{Key: secondKey, N: 7})
	w.Take(node1, Request{Key: firstKey, N: 9})

	n, l := w.nodes[2], w.nodes[2].limits[0]
	n.table.Hold(l, l.Hash("k1"), n.now(), 50) // unknown to the oracle
	got := fmt.Sprint(w.Converge(Second))

	if !strings.Contains(got, "n1 takes 7 of api k1: true, 993 left") || strings.Count(got, "\n") != 1+maxHistory || strings.Contains(got, "api k0") {
		t.Errorf("want the last %d operations on k1, got: %s", maxHistory, got)
	}
}
