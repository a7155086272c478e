package testkit

import (
	"testing"
	"time"
)

// Poll reports whether cond becomes true within limit. In a [Bubble], cond should use [WhenIdle].
func Poll(limit time.Duration, cond func() bool) bool {
	for start := time.Now(); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > limit {
			return false
		}
	}
	return true
}

// Eventually ends the test with a failure unless cond becomes true within limit.
func Eventually(t testing.TB, limit time.Duration, what string, cond func() bool) {
	t.Helper()
	if !Poll(limit, cond) {
		t.Fatalf("not within %v: %s", limit, what)
	}
}
