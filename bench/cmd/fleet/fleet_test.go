package main

import (
	"testing"

	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/internal/testkit"
)

func TestSmoke(t *testing.T) {
	testkit.RequireProgram(t, "redis-server")
	results := quick.measure(t.Output())[0]
	for _, row := range results.Rows() {
		if row.Metric == result.Failures || row.Metric == "calls" && row.Value <= 0 {
			t.Errorf("got %+v", row)
		}
	}
	// Plain strict makes one call per take, so fewer would mean that some are not counted.
	if calls := results.Values("zipf", "strict", "calls", "%"); len(calls) != 1 || calls[0] < 100 {
		t.Errorf("got %v calls per 100 strict takes, want at least 100", calls)
	}
}
