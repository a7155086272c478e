package sim

import (
	"cmp"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// Overrides are set, replaced, removed and left to expire under every network and node fault.
func TestOverrideSeeds(t *testing.T) {
	for seed := range seeds(t, testkit.Size(8, 24, 140)) {
		o := Chaos(seed)
		o.Overrides, o.Ledger.MaxMemory = 40, 0 // removals must outlast the run
		o.Trace = traceOutput()
		w := New(o)
		if err := cmp.Or(w.RunWithFaults(2*Second), w.Converge(10*Second), w.checkOverrides()); err != nil {
			t.Error(err)
		}
	}
}
