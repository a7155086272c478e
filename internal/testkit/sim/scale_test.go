package sim

import (
	"os"
	"strconv"
	"testing"
)

// The simulation behind the cluster sizes of bench/cmd/scale keeps to its limit.
func TestScale(t *testing.T) {
	for _, nodes := range []int{2, 7} {
		g, err := Scale(Crowd{Nodes: nodes, Keys: 20, Rate: 100, Demand: 2, Delay: Millisecond, Lasts: 3 * Second, Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%d nodes: %+v", nodes, g)
		if g.Admitted < 0.97 || g.Admitted > 1.05 {
			t.Errorf("%d nodes admitted %.3f of what a central bucket does", nodes, g.Admitted)
		}
		if most := 2*int64(nodes) + 5; g.Excess > most {
			t.Errorf("%d nodes: %d events too many, want at most %d", nodes, g.Excess, most)
		}
		if g.Batches > g.ModelBatches*1.2 || g.Batches < g.ModelBatches*0.5 || g.Bytes > g.ModelBytes*1.5 {
			t.Errorf("%d nodes: %+v", nodes, g)
		}
	}
}

// STINT_NODES=1000 go test ./internal/testkit/sim -run TestManyNodes -v -timeout 0 runs so many.
func TestManyNodes(t *testing.T) {
	text := os.Getenv("STINT_NODES")
	if text == "" {
		t.Skip("set STINT_NODES to the number of nodes to simulate")
	}
	nodes, err := strconv.Atoi(text)
	if err != nil || nodes < 2 {
		t.Fatalf("STINT_NODES=%s: want a number, 2 or more", text)
	}
	g, err := Scale(Crowd{Nodes: nodes, Keys: 100, Rate: 100, Demand: 2, Delay: Millisecond, Lasts: 4 * Second, Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d nodes: %+v", nodes, g)
}
