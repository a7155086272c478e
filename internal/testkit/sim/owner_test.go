package sim

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/engine/ownership"
)

func checkOwnerSeed(t *testing.T, seed uint64, trace io.Writer) *ownerWorld {
	t.Helper()
	w := newOwnerWorld(Options{Seed: seed, Trace: trace})
	if err := w.run(); err != nil {
		t.Errorf("%v\nreplay it by: go test ./internal/testkit/sim -run TestOwnerSeeds -sim.seed=%d -sim.trace", err, seed)
	}
	return w
}

func TestOwnerSeeds(t *testing.T) {
	if *oneSeed != 0 {
		var trace io.Writer
		if *showTrace {
			trace = os.Stdout
		}
		checkOwnerSeed(t, *oneSeed, trace)
		return
	}
	seeds := uint64(800)
	if *seedCount != 0 {
		seeds = *seedCount
	} else if raceEnabled || testing.Short() {
		seeds = 120
	}
	failed, seen := 0, make(map[string]int)
	for seed := uint64(1); seed <= seeds && failed < 20; seed++ {
		w := checkOwnerSeed(t, seed, nil)
		if w.err != nil {
			failed++
		}
		seen["allowed takes"] += w.Stats.Takes
		seen["denied takes"] += w.Stats.Refused
		seen["changes of owner"] += w.handovers
		seen["joins"] += len(w.origins) - 1
		seen["leaves"] += len(w.dead) - len(w.crashed)
		seen["crashes"] += len(w.crashed)
		seen["log overflows"] += w.Stats.Reached[Full]
	}
	t.Logf("%d seeds: %v", seeds, seen)
	for what, n := range seen {
		if n == 0 {
			t.Errorf("no seed had %s", what)
		}
	}
}

// Without any one handover rule, joins and leaves alone make a sound seed unsafe.
func TestOwnerMutants(t *testing.T) {
	for name, rule := range map[string]ownership.Rule{
		"CedeAfterFlush":     ownership.CedeAfterFlush,
		"AwaitCedes":         ownership.AwaitCedes,
		"CedeListsMembers":   ownership.CedeListsMembers,
		"RetireAfterFlush":   ownership.RetireAfterFlush,
		"RetireListsMembers": ownership.RetireListsMembers,
	} {
		t.Run(name, func(t *testing.T) {
			for i := range uint64(300) {
				seed := (i+1)*uint64(faultLevels) + uint64(graceful)
				err := newOwnerWorld(Options{Seed: seed, Mutant: Mutant{Skip: rule}}).run()
				if errors.Is(err, errTwoOwners) || errors.Is(err, errWrongCount) {
					t.Log(err)
					checkOwnerSeed(t, seed, nil)
					return
				}
			}
			t.Error("no seed caught the mutant")
		})
	}
}

func TestOwnerSeedsAreDeterministic(t *testing.T) {
	for seed := uint64(1); seed <= 8; seed++ {
		var first, second strings.Builder
		checkOwnerSeed(t, seed, &first)
		checkOwnerSeed(t, seed, &second)
		if first.String() != second.String() {
			t.Errorf("seed %d has two different traces", seed)
		}
	}
}
