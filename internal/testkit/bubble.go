package testkit

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
)

// Bubble runs f in a [testing/synctest] bubble. Tests call it instead of [synctest.Test].
//
// Unless the environment sets GOMAXPROCS, the bubble runs on one thread, which takes less CPU time
// and varies less between runs.
//
// The thread limit applies to the whole process. To keep it from affecting other tests, Bubble
// panics if t or one of its ancestors is parallel.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Setenv("STINT_TEST_BUBBLE", t.Name()) // only for its check against t.Parallel
	if os.Getenv("GOMAXPROCS") == "" {
		previous := runtime.GOMAXPROCS(1)
		defer runtime.GOMAXPROCS(previous)
	}
	defer logRepeat(t)
	synctest.Test(t, f)
}

// WhenIdle evaluates cond once all other goroutines of the bubble are blocked. A test that polls
// can wake at the same instant as a timer, and would otherwise see only part of its effects.
func WhenIdle(cond func() bool) bool {
	synctest.Wait()
	return cond()
}

// Race reports whether the race detector is enabled.
func Race() bool { return raceEnabled }
