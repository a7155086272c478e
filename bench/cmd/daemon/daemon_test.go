package main

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

func TestMain(m *testing.M) {
	serveBaselineIfChild()
	m.Run()
}

func TestSmoke(t *testing.T) {
	testkit.RequireProgram(t, "wrk")
	results := quick.measure(t.Output())[0]
	for _, f := range forms {
		if ratios := results.Values(f.name, "stint", "ratio", "x"); len(ratios) != 1 || ratios[0] <= 0 {
			t.Errorf("%s: got ratios %v, want one that is positive", f.name, ratios)
		}
	}
}
