package sim

import (
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"os"
	"testing"
)

var (
	oneSeed   = flag.Uint64("sim.seed", 0, "TestBound and the Test*Seeds tests run this seed only")
	seedCount = flag.Uint64("sim.seeds", 0, "number of seeds for the Test*Seeds tests")
	showTrace = flag.Bool("sim.trace", false, "with -sim.seed: print all that happens")
)

// runSeed is one seed of the sweep, from birth to quiet.
func runSeed(seed uint64, trace io.Writer, mutant Mutant) (*World, error) {
	o := Chaos(seed)
	o.Trace, o.Mutant = trace, mutant
	w := New(o)
	if err := w.Torment(2 * Second); err != nil {
		return w, err
	}
	return w, w.Quiet(10 * Second)
}

// checkSeed runs a seed's network faults and then its clock faults.
func checkSeed(seed uint64, trace io.Writer) (*World, error) {
	w, err := runSeed(seed, trace, Mutant{})
	if err != nil {
		return w, err
	}
	return w, runClockSeed(seed, trace)
}

func complain(t *testing.T, seed uint64, err error) {
	t.Helper()
	t.Errorf("%v\nreplay it by: go test ./internal/testkit/sim -run TestSeeds -sim.seed=%d -sim.trace", err, seed)
}

// sweep runs so many seeds, each in a world of its own, and returns what they have seen.
// Of those that fail it reports the first few.
func sweep(t *testing.T, first, seeds uint64) (sum Stats) {
	failed := 0
	for seed := first; seed < first+seeds && failed < 3; seed++ {
		w, err := checkSeed(seed, nil)
		if err != nil {
			complain(t, seed, err)
			failed++
		}
		sum.Add(&w.Stats)
	}
	return sum
}

// Every invariant holds under every fault, including lost, duplicated, reordered and late batches.
func TestSeeds(t *testing.T) {
	if *oneSeed != 0 {
		replay(t, *oneSeed)
		return
	}
	const workers = 4
	seeds := cmp.Or(*seedCount, 700)
	if raceEnabled || testing.Short() {
		seeds = 80
	}
	var sums [workers]Stats
	t.Run("sweep", func(t *testing.T) {
		for i := range uint64(workers) {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				t.Parallel()
				sums[i] = sweep(t, 1+i*seeds/workers, seeds/workers)
			})
		}
	})
	var sum Stats
	for i := range sums {
		sum.Add(&sums[i])
	}
	for _, seed := range []uint64{1359, 2435, 8580} { // they discard late usage, which one seed in 1,000 does
		rare := sweep(t, seed, 1)
		sum.Add(&rare)
	}
	t.Logf("%d seeds: %+v", seeds, sum)
	sawEverything(t, &sum)
}

// sawEverything shows that a sweep went where it was meant to go.
func sawEverything(t *testing.T, s *Stats) {
	if s.Takes == 0 || s.Refused == 0 {
		t.Errorf("%d admitted, %d refused", s.Takes, s.Refused)
	}
	for m, n := range s.Reached {
		if n == 0 && !raceEnabled && !testing.Short() { // those run too few seeds
			t.Errorf("no seed came to: %v", Mark(m))
		}
	}
}

func replay(t *testing.T, seed uint64) {
	var trace io.Writer
	if *showTrace {
		trace = os.Stdout
	}
	w, err := checkSeed(seed, trace)
	if err != nil {
		complain(t, seed, err)
	}
	t.Logf("%+v", w.Stats)
}

// The same seed gives the same run, to the byte of its trace.
func TestDeterministic(t *testing.T) {
	for seed := uint64(1); seed <= 10; seed++ {
		var sums [2][]byte
		for i := range sums {
			h := sha256.New()
			if _, err := runSeed(seed, h, Mutant{}); err != nil {
				complain(t, seed, err)
			}
			sums[i] = h.Sum(nil)
		}
		if string(sums[0]) != string(sums[1]) {
			t.Errorf("seed %d: got traces %x and %x", seed, sums[0], sums[1])
		}
	}
}
