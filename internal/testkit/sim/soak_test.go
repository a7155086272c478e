package sim

import (
	"os"
	"testing"
	"time"
)

// TestSoak is TestSeeds, TestOwnerSeeds and a little of TestBound, on fresh seeds, for as long as STINT_SOAK says: make soak.
func TestSoak(t *testing.T) {
	soak := os.Getenv("STINT_SOAK")
	if soak == "" {
		t.Skip("runs for as long as STINT_SOAK says, a Go duration: make soak")
	}
	d, err := time.ParseDuration(soak)
	if err != nil {
		t.Fatalf("STINT_SOAK: %v", err)
	}
	began := time.Now()
	seed, runs := uint64(began.UnixNano()), 0
	var sum Stats
	for ; time.Since(began) < d && !t.Failed(); seed++ {
		w, err := checkSeed(seed, nil)
		if err != nil {
			complain(t, seed, err)
		}
		sum.Add(&w.Stats)
		checkOwnerSeed(t, seed, nil)
		if runs++; runs%20 == 0 {
			w := checkBoundSeed(t, seed)
			sum.Add(&w.Stats)
		}
		if runs%1000 == 0 {
			t.Logf("%d seeds, the last %d", runs, seed)
		}
	}
	t.Logf("%d seeds: %+v", runs, sum)
}
