package metrics

import "testing"

// A delayed scrape can find no takes in memory, and so lack their series.
func TestPeakOutlastsAScrapeWithoutItsSeries(t *testing.T) {
	p, inMemory := peaks{takes: map[string]map[decided]int64{}}, decided{"allowed", "local"}
	for i, takes := range []map[decided]int64{{inMemory: 1001}, {}, {inMemory: 1000}} {
		if p.raise("api", takes); takes[inMemory] != 1001 {
			t.Errorf("scrape %d has %d, want 1001", i, takes[inMemory])
		}
	}
}
