package differential_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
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
	firstSeed = flag.Int("first", 1, "the first seed")
	seedCount = flag.Int("seeds", 0, "the number of seeds per mode, instead of the default")
	onlySeed  = flag.Int("seed", 0, "run only this seed, and print its script even if it passes")
	listAll   = flag.Bool("all", false, "list all failing seeds instead of shrinking the first")
	patience  = flag.Duration("patience", 30*time.Second, "the virtual time in which nodes must agree; less shrinks faster")
	nodeLogs  = flag.Bool("logs", false, "run the shrunk script again and print the nodes' logs")
)

var modes = []struct {
	mode  stint.Mode
	seeds int
}{{stint.Shared, 120}, {stint.Owner, 80}, {stint.Strict, 20}}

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
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			first, count := *firstSeed, m.seeds
			switch {
			case *onlySeed != 0:
				first, count = *onlySeed, 1
			case *seedCount != 0:
				count = *seedCount
			case testing.Short() || testkit.Race():
				count /= 20
			}
			newEnvironment(t, m.mode).runSeeds(t, first, func(done int) bool { return done < count })
		})
	}
}

// TestSoak runs new seeds for the duration in STINT_SOAK.
func TestSoak(t *testing.T) {
	text := os.Getenv("STINT_SOAK")
	if text == "" {
		t.Skip("set STINT_SOAK to a duration, or run make soak")
	}
	duration, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("STINT_SOAK: %v", err)
	}
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			end := time.Now().Add(duration / time.Duration(len(modes)))
			newEnvironment(t, m.mode).runSeeds(t, 1+rand.IntN(1<<30), func(int) bool { return time.Now().Before(end) })
		})
	}
}

func TestFailsWithoutRepair(t *testing.T) {
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			with := newEnvironment(t, m.mode)
			without := with
			without.skipRepair = true
			for seed := 1; seed <= 200; seed++ {
				s := generate(seed)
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

func (e environment) runSeeds(t *testing.T, first int, more func(done int) bool) {
	sum := summary{exemptions: make(map[exemption]int)}
	defer func() { t.Logf("from seed %d: %v", first, sum) }()
	for seed := first; more(sum.runs); seed++ {
		r := e.execute(t, generate(seed))
		sum.add(r)
		switch {
		case r.failure == nil && *onlySeed != 0:
			t.Log(r)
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
			t.Fatalf("seed %d: %vto repeat: go test ./test/differential -run TestSeeds/%v -keys %d -dense=%v -seed %d -count 20 -failfast",
				seed, r, e.mode, keyCount, dense, seed)
		}
	}
	if sum.failures > 0 {
		t.Errorf("to shrink a failure: go test ./test/differential -run TestSeeds/%v -keys %d -dense=%v -seed SEED", e.mode, keyCount, dense)
	}
	if sum.runs >= 80 && sum.exactChecks < sum.checks*3/4 {
		t.Error("too few checks were compared with the reference")
	}
}

// shrink removes steps for as long as the run fails in the same way. Rapid's own shrinker needs
// thousands of runs, and gives up on a failure that does not recur every time.
func (e environment) shrink(t *testing.T, best *run) *run {
	deadline := time.Now().Add(time.Minute)
	try := func(steps []step) bool {
		if time.Now().After(deadline) {
			return false
		}
		s := best.script
		s.steps = steps
		r := e.execute(t, s)
		if r.failure == nil || r.failure.kind != best.failure.kind {
			return false
		}
		best = r
		return true
	}
	keep := func(from, to int) bool {
		return try(slices.DeleteFunc(slices.Clone(best.steps), func(s step) bool { return !s.affects(from, to) }))
	}
	if c := best.failure.counter; c == nil || !keep(c.index, c.index+1) {
		for l := range best.limits {
			if keep(l*keyCount, (l+1)*keyCount) {
				break
			}
		}
	}
	for size := max(len(best.steps)/4, 1); size > 0; size /= 2 {
		for end := len(best.steps); end > 0; end -= size {
			try(slices.Delete(slices.Clone(best.steps), max(end-size, 0), end))
		}
	}
	return best
}

// A summary shows how much of a test was compared with the reference.
type summary struct {
	runs, failures, exactRuns, faultless int
	checks, exactChecks, counters        int
	exemptions                           map[exemption]int
}

func (s *summary) add(r *run) {
	s.runs++
	s.checks += r.checks
	s.exactChecks += r.exactChecks
	s.counters += len(r.counters)
	exact := true
	for _, c := range r.counters {
		if c.exempt != "" {
			s.exemptions[c.exempt]++
			exact = false
		}
	}
	if exact {
		s.exactRuns++
	}
	if r.failure != nil {
		s.failures++
	}
	if !r.faulty {
		s.faultless++
	}
}

func (s summary) String() string {
	percent := func(n, of int) float64 { return 100 * float64(n) / float64(of) }
	text := fmt.Sprintf("%d runs, %d failed, %d without faults; compared with the reference: %.1f%% of %d checks, and every key in %.1f%% of runs",
		s.runs, s.failures, s.faultless, percent(s.exactChecks, s.checks), s.checks, percent(s.exactRuns, s.runs))
	for _, why := range slices.Sorted(maps.Keys(s.exemptions)) {
		text += fmt.Sprintf("\n%5.2f%% of keys only had to agree: %s", percent(s.exemptions[why], s.counters), why)
	}
	return text
}
