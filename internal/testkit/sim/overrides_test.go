package sim

import (
	"cmp"
	"os"
	"testing"
)

// Overrides are set, replaced, removed and left to expire under every network and node fault.
func TestOverrideSeeds(t *testing.T) {
	last := cmp.Or(*seedCount, 140)
	if raceEnabled || testing.Short() {
		last = 24
	}
	for seed := cmp.Or(*oneSeed, 1); seed <= cmp.Or(*oneSeed, last); seed++ {
		o := Chaos(seed)
		o.Overrides, o.Ledger.MaxMemory = 40, 0 // removals must outlast the run
		if *showTrace {
			o.Trace = os.Stdout
		}
		w := New(o)
		if err := cmp.Or(w.Torment(2*Second), w.Quiet(10*Second), w.checkOverrides()); err != nil {
			t.Error(err)
		}
	}
}
