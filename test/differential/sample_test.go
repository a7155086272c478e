package differential_test

import (
	"cmp"
	"os"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// A sample is a number of consecutive seeds, and a bound on their total error. The bounds of single
// keys are worst cases, so errors could grow many times over within them.
type sample struct {
	seeds    int
	maxError float64 // percent of the events of the keys that have a nonzero bound
}

// samples has a sample for each [testkit.Size].
//
// A few seeds cause most of the error, so the quick and sweep bounds hold only from seed 1. They leave
// room for the order of goroutines. Measure them again with -v -count 20 after changing a generator.
// The soak bound is wider, and holds from any seed.
type samples struct{ quick, sweep, soak sample }

// runSample runs the seeds that the size, STINT_SEED and the flags select. It checks their total
// error if sizes has a bound for them.
func (e environment) runSample(t *testing.T, generate func(seed int) script, sizes samples) summary {
	want := testkit.Size(sizes.quick, sizes.sweep, sizes.soak)
	first, count := startingSeed(t), cmp.Or(*seedCount, want.seeds)
	if singleSeed() {
		count = 1
	}
	sum := e.runSeeds(t, generate, first, func(done int) bool { return done < count })
	switch {
	case dense || keyCount != defaultKeyCount:
		return sum
	case count >= sizes.soak.seeds:
		want = sizes.soak
	case first != 1 || count != want.seeds:
		return sum
	}
	if 100*float64(sum.errors) > want.maxError*float64(sum.added) {
		t.Errorf("the total error is %s of %d events, want at most %v%%\nthe largest is in %s\nto repeat: %s -first %d -seeds %d",
			percent(sum.errors, sum.added), sum.added, want.maxError, sum.worstKey, testkit.Command(t), first, count)
	}
	return sum
}

// startingSeed returns the seed in -first or STINT_SEED. Unlike [testkit.Seed], it logs no command
// to replay that seed, because the one that fails is usually a later one.
func startingSeed(t *testing.T) (first int) {
	for seed := range testkit.Seeds(t, 1) {
		first = int(seed)
	}
	return cmp.Or(*firstSeed, first)
}

// singleSeed reports whether STINT_SEED selects one seed, whose script is printed even if it passes.
func singleSeed() bool {
	seed := os.Getenv("STINT_SEED")
	return seed != "" && seed != "random"
}
