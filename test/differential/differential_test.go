package differential_test

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

var (
	firstSeed   = flag.Int("first", 0, "the first seed, instead of 1")
	seedCount   = flag.Int("seeds", 0, "the number of seeds per mode, instead of the default")
	listAll     = flag.Bool("all", false, "list all failing seeds instead of shrinking the first")
	patience    = flag.Duration("patience", 30*time.Second, "the virtual time in which nodes must agree; less shrinks faster")
	nodeLogs    = flag.Bool("logs", false, "print the nodes' logs for a shrunk script or a file")
	scriptFiles = flag.String("scripts", "testdata/*.txt", "the files that TestScripts runs")
)

type modeSamples struct {
	mode stint.Mode
	samples
}

// The comments give the measured errors of the quick and sweep samples.
var modes = []modeSamples{
	{stint.Shared, samples{sample{20, 5}, sample{120, 3}, sample{1000, 12}}},  // 3.9%, 2.4%
	{stint.Owner, samples{sample{20, 4.2}, sample{80, 3}, sample{1000, 12}}},  // 3.5% to 3.8%, 2.2% to 2.4%
	{stint.Strict, samples{sample{10, 1}, sample{20, 4.7}, sample{1000, 12}}}, // 0.45%, 3.7%
	{stint.Auto, samples{sample{20, 5}, sample{80, 3.5}, sample{1000, 12}}},   // 3.8%, 2.6%
}

func TestMain(m *testing.M) {
	flag.IntVar(&keyCount, "keys", keyCount, "keys per limit, at most 24; 12 finds rare failures twice as fast")
	flag.BoolVar(&dense, "dense", false, "make most operations holds and overrides")
	// One thread is cheaper and repeats better. The live heap is tiny, so collect less often.
	runtime.GOMAXPROCS(1)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(800)
		debug.SetMemoryLimit(512 << 20) // pools keep closed nodes for two cycles, so the target would grow
	}
	m.Run()
}

func TestSeeds(t *testing.T) {
	testkit.Long(t)
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			sum := newEnvironment(t, m.mode).runSample(t, generate, m.samples)
			if sum.runs >= 80 && sum.exactChecks < sum.checks*3/4 {
				t.Error("too few checks required the reference's exact count")
			}
		})
	}
}

// TestSoak runs seeds for the duration in STINT_SOAK.
func TestSoak(t *testing.T) {
	duration := testkit.Soak(t)
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			end := time.Now().Add(duration / time.Duration(len(modes)))
			newEnvironment(t, m.mode).runSeeds(t, generate, startingSeed(t), func(int) bool { return time.Now().Before(end) })
		})
	}
}

func TestFailsWithoutRepair(t *testing.T) {
	testkit.Long(t)
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			with := newEnvironment(t, m.mode)
			without := with
			without.skipRepair = true
			for seed := 1; seed <= 200; seed++ {
				s := with.adapt(generate(seed))
				has := func(a action) bool { return slices.ContainsFunc(s.steps, func(s step) bool { return s.action == a }) }
				if !has(partition) || !has(leave) {
					continue // unlikely to need repair
				}
				f := without.execute(t, s).failure
				if f != nil && f.kind == wrongReplica && with.execute(t, s).failure == nil {
					t.Logf("seed %d: %v", seed, f)
					return
				}
			}
			t.Error("no seed needs repair")
		})
	}
}

func newEnvironment(t *testing.T, mode stint.Mode) environment {
	e := environment{mode: mode, dir: t.TempDir(), parsed: make(map[string]stint.Limit)}
	if dir, err := os.MkdirTemp("/dev/shm", "stint-test-"); err == nil { // where fsync is free
		e.dir = dir
		t.Cleanup(func() { os.RemoveAll(dir) })
	}
	if mode == stint.Strict {
		e.redis = redistest.Start(t).VirtualClient()
	}
	return e
}

func (e environment) runSeeds(t *testing.T, generate func(seed int) script, first int, more func(done int) bool) (sum summary) {
	defer func() { t.Logf("from seed %d: %v", first, sum) }()
	for seed := first; more(sum.runs); seed++ {
		r := e.execute(t, e.adapt(generate(seed)))
		sum.add(r)
		switch {
		case r.failure == nil && singleSeed():
			t.Log(r.history(nil))
		case r.failure == nil:
		case *listAll && r.failure.counter != nil:
			t.Logf("seed %d: %s: %s", seed, r.failure.kind, r.history(r.failure.counter))
		case *listAll:
			t.Logf("seed %d: %v", seed, r.failure)
		default:
			r = e.shrink(t, r)
			if *nodeLogs {
				e.verbose = true
				r = e.execute(t, r.script)
			}
			t.Fatalf("seed %d:\n%s\nas a file for testdata:\n\n%v\nto repeat: STINT_SEED=%d go test ./test/differential -run %s -keys %d -dense=%v -count 20 -failfast",
				seed, r.history(nil), r.asFile(), seed, t.Name(), keyCount, dense)
		}
	}
	if sum.failures > 0 {
		t.Errorf("to shrink a failure: STINT_SEED=SEED go test ./test/differential -run %s -keys %d -dense=%v", t.Name(), keyCount, dense)
	}
	return sum
}

// shrink removes steps for as long as the run fails in the same way. Rapid's own shrinker needs
// thousands of runs, and gives up on a failure that does not recur every time.
func (e environment) shrink(t *testing.T, best *run) *run {
	deadline := time.Now().Add(time.Minute)
	tryScript := func(s script) bool {
		if time.Now().After(deadline) {
			return false
		}
		r := e.execute(t, s)
		if r.failure == nil || r.failure.kind != best.failure.kind {
			return false
		}
		best = r
		return true
	}
	try := func(steps []step) bool {
		s := best.script
		s.steps = steps
		return tryScript(s)
	}
	keep := func(id counterID) bool {
		return try(slices.DeleteFunc(slices.Clone(best.steps), func(s step) bool { return !s.affects(id) }))
	}
	if c := best.failure.counter; c == nil || !keep(c.counterID) {
		for _, l := range best.limits {
			if keep(counterID{limit: l.name}) {
				break
			}
		}
	}
	for size := max(len(best.steps)/4, 1); size > 0; size /= 2 {
		for end := len(best.steps); end > 0; end -= size {
			try(slices.Delete(slices.Clone(best.steps), max(end-size, 0), end))
		}
	}
	try(best.executed)
	s := best.script
	s.limits = slices.DeleteFunc(slices.Clone(s.limits), func(l namedRate) bool {
		return !slices.ContainsFunc(s.steps, func(s step) bool { return s.counter.limit == l.name || s.second.limit == l.name })
	})
	tryScript(s)
	return best
}
