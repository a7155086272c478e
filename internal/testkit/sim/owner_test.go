package sim

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/engine/ownership"
	"github.com/stint-go/stint/internal/testkit"
)

// checkOwnerSeed runs one seed in owner mode, and reports a failure with the command that traces it.
func checkOwnerSeed(t *testing.T, seed uint64, trace io.Writer) *ownerWorld {
	t.Helper()
	w := newOwnerWorld(Options{Seed: seed, Trace: trace})
	if err := w.run(); err != nil {
		t.Errorf("%v\nto trace: STINT_SEED=%d go test ./internal/testkit/sim -run TestOwnerSeeds -sim.trace", err, seed)
	}
	return w
}

// TestOwnerSeeds checks owner mode under joins, leaves, crashes, false failure reports, partitions and
// log overflow. It covers ownership and counts, but not the forwarding of requests.
func TestOwnerSeeds(t *testing.T) {
	seen := make(map[string]int)
	for seed := range seeds(t, testkit.Size(40, 200, 800)) {
		w := checkOwnerSeed(t, seed, traceOutput())
		seen["allowed takes"] += w.Stats.Takes
		seen["denied takes"] += w.Stats.Denied
		seen["changes of owner"] += w.handovers
		seen["joins"] += len(w.origins) - 1
		seen["leaves"] += len(w.dead) - len(w.crashed)
		seen["crashes"] += len(w.crashed)
		seen["log overflows"] += w.Stats.Reached[Full]
	}

	t.Log(seen)
	for what, n := range seen {
		if n == 0 && ranAllSeeds(t) {
			t.Errorf("no seed had %s, want at least one", what)
		}
	}
}

// TestShareSeeds is TestOwnerSeeds for limits with shares.
func TestShareSeeds(t *testing.T) {
	shares, takes := 0, 0
	for seed := range seeds(t, testkit.Size(40, 200, 800)) {
		w := newShareWorld(Options{Seed: seed, Trace: traceOutput()})
		if err := w.run(); err != nil {
			t.Errorf("%v\nto trace: STINT_SEED=%d go test ./internal/testkit/sim -run TestShareSeeds -sim.trace", err, seed)
		}
		shares, takes = shares+w.sharesTaken, takes+w.Stats.Takes
	}
	t.Logf("%d of %d takes were within a share", shares, takes)
	if shares == 0 && ranAllSeeds(t) {
		t.Error("no take was within a share")
	}
}

// Every handover rule is needed. Without it, joins and leaves alone give a key two owners or a wrong count,
// in a seed that otherwise passes.
//
// In a handover, a node cedes keys: it stops deciding those that now belong to a peer, and notifies that peer.
// A leaving node retires: it gives up all its keys in the same way.
func TestOwnerMutants(t *testing.T) {
	testkit.Sweep(t)
	for name, rule := range map[string]ownership.Rule{
		// Without it, the new owner may decide before it has the previous owner's last usage.
		"CedeAfterFlush": ownership.CedeAfterFlush,
		// Without it, the new owner may decide while the previous owner still does.
		"AwaitCedes": ownership.AwaitCedes,
		// Without it, the new owner does not wait for a previous owner that it has not discovered yet.
		"CedeListsMembers": ownership.CedeListsMembers,
		// Like CedeAfterFlush and CedeListsMembers, for the notice of a leaving node.
		"RetireAfterFlush":   ownership.RetireAfterFlush,
		"RetireListsMembers": ownership.RetireListsMembers,
	} {
		t.Run(name, func(t *testing.T) {
			for i := range uint64(300) {
				seed := (i+1)*uint64(faultLevels) + uint64(graceful) // seed % faultLevels selects the kinds of faults
				err := newOwnerWorld(Options{Seed: seed, Mutant: Mutant{Skip: rule}}).run()
				if errors.Is(err, errTwoOwners) || errors.Is(err, errWrongCount) {
					t.Log(err)
					checkOwnerSeed(t, seed, nil)
					return
				}
			}
			t.Error("no seed had two owners or a wrong count without the rule, want one")
		})
	}
}

func TestOwnerSeedsAreDeterministic(t *testing.T) {
	for seed := range seeds(t, testkit.Size(4, 8, 8)) {
		var first, second strings.Builder
		checkOwnerSeed(t, seed, &first)
		checkOwnerSeed(t, seed, &second)
		if first.String() != second.String() {
			t.Errorf("seed %d: got two different traces, want identical ones", seed)
		}
	}
}
