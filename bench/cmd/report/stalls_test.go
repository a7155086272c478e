package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint/bench/internal/result"
)

func TestStalledSeriesIsShownAsStalled(t *testing.T) {
	const mean = "7.0 ± 1.0"
	steady := []float64{100, 100, 100, 100}
	for _, tc := range []struct {
		name             string
		none, rival, own []float64
		added, ratio     string
	}{
		{"no stall", steady, steady, steady, mean, mean},
		{"ten times the median", steady, steady, []float64{100, 1000, 100, 100}, mean, mean},
		{"own series", steady, steady, []float64{100, 1001, 100, 100}, "1 to 4, stalled in 1 of 4 series", "1 to 4, stalled in 1 of 4 series"},
		{"the rival is only in the ratio", steady, []float64{5000, 100, 100, 100}, steady, mean, "1 to 4, stalled in 1 of 4 series"},
		{"the baseline is in both", []float64{100, 100, 5000, 100}, steady, []float64{100, 5000, 100, 100}, "1 to 4, stalled in 2 of 4 series", "1 to 4, stalled in 2 of 4 series"},
	} {
		log := result.Log{Suite: "socket"}
		for peer, totals := range map[string][]float64{"none": tc.none, "redis_rate": tc.rival, "strict": tc.own} {
			for _, total := range totals {
				log.Note("n=3", peer, "series-2000-p99", "µs", total)
			}
		}
		for metric, unit := range map[string]string{"added-2000-p99": "µs", "ratio-2000-p99": "x"} {
			for _, value := range []float64{2, 4, 1, 3} {
				log.Note("n=3", "strict", "series-"+metric, unit, value)
			}
			log.Note("n=3", "strict", metric, "", 7)
			log.Note("n=3", "strict", metric+result.Margin, "", 1)
		}
		dir := t.TempDir()
		if err := log.Save(dir); err != nil {
			t.Fatal(err)
		}
		rows, err := load(dir)
		if err != nil {
			t.Fatal(err)
		}
		for metric, want := range map[string]string{"added-2000-p99": tc.added, "ratio-2000-p99": tc.ratio} {
			if got := cell(rows, "socket", pick{scenario: "n=3", peer: "strict", metric: metric}); got != want {
				t.Errorf("%s: %s: got %q, want %q", tc.name, metric, got, want)
			}
			readme := summary{rows: rows}
			if got, want := readme.socket("strict", metric), strings.Replace(want, mean, "7", 1); got != want {
				t.Errorf("%s: %s in the README: got %q, want %q", tc.name, metric, got, want)
			}
		}
	}
}

func TestPageStatesTheRuleForStalls(t *testing.T) {
	if want := fmt.Sprintf("more than %d times the median", stallFactor); !strings.Contains(read(t, "../../README.md"), want) {
		t.Errorf("README.md does not say %q", want)
	}
}

func TestUnreadableSeriesIsAnError(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "socket.txt"), []byte("BenchmarkSocket/n=3/peer=none\t1\tslow series-100-p99-µs\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := load(dir); err == nil {
		t.Error("got no error")
	}
}
