package sim

import (
	"os"
	"strconv"
	"testing"
)

// In the simulation that bench/cmd/scale uses, a cluster allows about as much as one central bucket, and
// sends about as much as the model predicts.
func TestScale(t *testing.T) {
	for _, nodes := range []int{2, 7} {
		// Each key has a limit of 100 per second, and gets twice that.
		result, err := Scale(ScaleOptions{Nodes: nodes, Keys: 20, Rate: 100, Demand: 2, Delay: Millisecond, Lasts: 3 * Second, Seed: 1})
		if err != nil {
			t.Fatal(err)
		}

		t.Logf("%d nodes: %+v", nodes, result)
		if result.Allowed < 0.97 || result.Allowed > 1.05 {
			t.Errorf("%d nodes allowed %.3f of what a central bucket does, want 0.97 to 1.05", nodes, result.Allowed)
		}
		if most := 2*int64(nodes) + 5; result.Excess > most {
			t.Errorf("%d nodes: %d events too many, want at most %d", nodes, result.Excess, most)
		}
		if result.Batches > result.ModelBatches*1.2 || result.Batches < result.ModelBatches*0.5 || result.Bytes > result.ModelBytes*1.5 {
			t.Errorf("%d nodes: got %+v, want 0.5 to 1.2 times ModelBatches and at most 1.5 times ModelBytes", nodes, result)
		}
	}
}

// TestManyNodes prints the results of simulating a cluster of any size:
//
//	STINT_NODES=1000 go test ./internal/testkit/sim -run TestManyNodes -v -timeout 0
func TestManyNodes(t *testing.T) {
	text := os.Getenv("STINT_NODES")
	if text == "" {
		t.Skip("set STINT_NODES to the number of nodes to simulate")
	}
	nodes, err := strconv.Atoi(text)
	if err != nil || nodes < 2 {
		t.Fatalf("STINT_NODES=%s: want a number, 2 or more", text)
	}
	result, err := Scale(ScaleOptions{Nodes: nodes, Keys: 100, Rate: 100, Demand: 2, Delay: Millisecond, Lasts: 4 * Second, Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d nodes: %+v", nodes, result)
}
