package testkit

import (
	"os"
	"testing"
	"time"
)

// Size returns how much a test should do: quick by default, sweep if STINT_SWEEP is set, as in
// make test-sweep, and soak if STINT_SOAK is set, as in make soak. Those targets run the tests that
// call Size, themselves or through helpers.
func Size[T any](quick, sweep, soak T) T {
	switch {
	case os.Getenv("STINT_SOAK") != "":
		return soak
	case os.Getenv("STINT_SWEEP") != "":
		return sweep
	}
	return quick
}

// Sweep skips a test that has no useful small [Size], except in make test-sweep and make soak.
func Sweep(t testing.TB) {
	t.Helper()
	if Size(true, false, false) {
		t.Skip("a long test: set STINT_SWEEP=1, or run make test-sweep")
	}
}

// Soak returns the duration in STINT_SOAK. It skips the test if the variable is not set.
func Soak(t testing.TB) time.Duration {
	t.Helper()
	if Size(true, true, false) {
		t.Skip("a soak test: set STINT_SOAK to a duration, or run make soak")
	}
	d, err := time.ParseDuration(os.Getenv("STINT_SOAK"))
	if err != nil {
		t.Fatalf("STINT_SOAK: %v", err)
	}
	return d
}
