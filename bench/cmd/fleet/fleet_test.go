package main

import (
	"testing"

	"github.com/stint-go/stint"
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
}

// Without near, each take is one call, so fewer would mean that some are not counted.
func TestEveryCallIsCounted(t *testing.T) {
	testkit.RequireProgram(t, "redis-server")
	f, err := startFleet(quick.instances)
	defer f.close()
	if err != nil {
		t.Fatal(err)
	}
	var takes int64
	calls, err := f.withNodes(wide+" mode=strict", func(limiters []*stint.Limiter) (err error) {
		takes, _, err = quick.saturate(zipfKeys(), limiters)
		return err
	})
	if err != nil || takes == 0 || calls < takes {
		t.Errorf("got %d calls for %d takes, and error %v", calls, takes, err)
	}
}
