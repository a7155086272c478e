package strict

import (
	"testing"
	"time"
)

func TestMarkerOnAnotherProcess(t *testing.T) {
	before := marker{created: 1, calls: 1, process: process{id: "a", promotion: notReported, cluster: true}}
	known := map[string]marker{"0": before, "1": {process: process{id: "b"}}}
	for name, tt := range map[string]struct {
		process
		lost bool
	}{
		"moved to a known primary": {process{"b", "x", 900, true, true}, false},
		"moved to a new primary":   {process{"c", notReported, 2, true, true}, false},
		"moved to an empty one":    {process{"c", notReported, 900, true, false}, false},
		"INFO was forbidden":       {process{notReported, notReported, 0, false, false}, false},
		"restart":                  {process{"c", notReported, 5, true, false}, true},
		"failover":                 {process{"c", "x", 900, true, true}, true},
		"failover and back":        {process{"a", "x", 900, true, false}, true},
		"outside a cluster":        {process{"c", notReported, 900, false, false}, true},
	} {
		now := marker{1, 2, tt.process, before.readAt.Add(5 * time.Second)}
		if got := now.lostSince(before, known); got != tt.lost {
			t.Errorf("%s: lost = %v, want %v", name, got, tt.lost)
		}
	}
}
