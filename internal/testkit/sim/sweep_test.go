package sim

import (
	"cmp"
	"crypto/sha256"
	"flag"
	"io"
	"iter"
	"os"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

var (
	seedCount = flag.Int("sim.seeds", 0, "number of seeds per test, instead of the default")
	showTrace = flag.Bool("sim.trace", false, "the Test*Seeds tests print all that happens; use it with STINT_SEED")
)

// seeds yields n seeds, or as many as -sim.seeds says, and stops at the first failure.
func seeds(t *testing.T, n int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for seed := range testkit.Seeds(t, cmp.Or(*seedCount, n)) {
			if !yield(seed) || t.Failed() {
				return
			}
		}
	}
}

// ranAllSeeds reports whether t can check what its seeds cover together. It cannot after a
// failure, or if STINT_SEED selects a single seed.
func ranAllSeeds(t *testing.T) bool {
	seed := os.Getenv("STINT_SEED")
	return !t.Failed() && (seed == "" || seed == "random")
}

// traceOutput returns nil unless -sim.trace is set.
func traceOutput() io.Writer {
	if *showTrace {
		return os.Stdout
	}
	return nil
}

// runSeed runs one seed of the sweep, from startup until the cluster is idle.
func runSeed(seed uint64, trace io.Writer, mutant Mutant) (*World, error) {
	o := Chaos(seed)
	o.Trace, o.Mutant = trace, mutant
	w := New(o)
	if err := w.RunWithFaults(2 * Second); err != nil {
		return w, err
	}
	return w, w.Converge(10 * Second)
}

// checkSeed runs a seed's network faults and then its clock faults.
func checkSeed(seed uint64, trace io.Writer) (*World, error) {
	w, err := runSeed(seed, trace, Mutant{})
	if err != nil {
		return w, err
	}
	return w, runClockSeed(seed, trace)
}

// reportSeedFailure reports err with the command that traces the seed.
func reportSeedFailure(t *testing.T, seed uint64, err error) {
	t.Helper()
	t.Errorf("%v\nto trace: STINT_SEED=%d go test ./internal/testkit/sim -run TestSeeds -sim.trace", err, seed)
}

// Every invariant holds under every fault, including lost, duplicated, reordered and late batches.
func TestSeeds(t *testing.T) {
	testkit.Long(t)
	var sum Stats
	check := func(seed uint64) {
		w, err := checkSeed(seed, traceOutput())
		if err != nil {
			reportSeedFailure(t, seed, err)
		}
		sum.Add(&w.Stats)
	}

	for seed := range seeds(t, testkit.Size(20, 200, 2000)) {
		check(seed)
	}
	if ranAllSeeds(t) {
		for _, seed := range []uint64{1359, 2435, 8580} { // they discard late usage, which one seed in 1,000 does
			check(seed)
		}
		checkCoverage(t, &sum)
	}
	t.Logf("%+v", sum)
}

// In these seeds, repair leaves a node without some usage; see [Node.droppedBeforeCopy] and [Node.recordRepair].
func TestSeedsWithIncompleteRepair(t *testing.T) {
	testkit.Long(t)
	for _, seed := range []uint64{397, 824} {
		if _, err := checkSeed(seed, traceOutput()); err != nil {
			reportSeedFailure(t, seed, err)
		}
	}
}

// checkCoverage checks that the seeds together have reached every [Mark], that is, every rare code path.
func checkCoverage(t *testing.T, s *Stats) {
	if s.Takes == 0 || s.Denied == 0 {
		t.Errorf("got %d allowed and %d denied takes, want some of each", s.Takes, s.Denied)
	}
	for m, n := range s.Reached {
		if n == 0 && testkit.Size(false, true, true) { // the quick size has too few seeds
			t.Errorf("no seed reached the mark %q, want at least one", Mark(m))
		}
	}
}

// The same seed gives the same run, to the byte of its trace.
func TestDeterministic(t *testing.T) {
	testkit.Long(t)
	for seed := range seeds(t, testkit.Size(2, 6, 10)) {
		var sums [2][]byte
		for i := range sums {
			h := sha256.New()
			if _, err := runSeed(seed, h, Mutant{}); err != nil {
				reportSeedFailure(t, seed, err)
			}
			sums[i] = h.Sum(nil)
		}
		if string(sums[0]) != string(sums[1]) {
			t.Errorf("seed %d: got traces %x and %x, want identical ones", seed, sums[0], sums[1])
		}
	}
}
