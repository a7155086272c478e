package sim

import (
	"fmt"
	"strings"
	"testing"
)

func TestWrongCountPrintsTheKeysOperations(t *testing.T) {
	w := three(Limit{Name: "api", Events: 1000, Per: 3600 * Second, Keys: 2, Algorithm: FixedWindow})
	for range maxHistory {
		w.Take(0, Ask{0, 1, 1})
	}
	w.Take(1, Ask{0, 1, 7})
	w.Take(1, Ask{0, 0, 9})
	n, l := w.nodes[2], w.nodes[2].limits[0]
	n.table.Hold(l, l.Hash("k1"), n.now(), 50) // unknown to the oracle
	got := fmt.Sprint(w.Quiet(Second))
	if !strings.Contains(got, "n1 takes 7 of api k1: true, 993 left") || strings.Count(got, "\n") != 1+maxHistory || strings.Contains(got, "api k0") {
		t.Errorf("want the last %d operations on k1, got: %s", maxHistory, got)
	}
}
