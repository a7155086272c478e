package testkit

import (
	"runtime"
	"strconv"
	"testing"
)

// useThreads sets GOMAXPROCS for the test, so that it also has an effect on a single core.
func useThreads(t *testing.T, n int) {
	t.Setenv("GOMAXPROCS", strconv.Itoa(n))
	previous := runtime.GOMAXPROCS(n)
	t.Cleanup(func() { runtime.GOMAXPROCS(previous) })
}

func TestBubbleThreads(t *testing.T) {
	const threads = 4
	useThreads(t, threads)
	Bubble(t, func(t *testing.T) {
		check := func() {
			if got := runtime.GOMAXPROCS(0); got != threads {
				t.Errorf("got %d threads in the bubble, want %d", got, threads)
			}
		}
		check()
		t.Cleanup(check)
	})
	if got := runtime.GOMAXPROCS(0); got != threads {
		t.Errorf("got %d threads after the bubble, want %d", got, threads)
	}
}

func TestBubbleRejectsParallelTests(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T) {
		defer func() {
			if recover() == nil {
				t.Error("Bubble did not panic")
			}
		}()
		Bubble(t, func(*testing.T) {})
	}
	check(t)
	t.Run("subtest", check)
}
