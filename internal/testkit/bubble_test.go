package testkit

import (
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
)

// useThreads sets GOMAXPROCS for the test, so that it also has an effect on a single core.
func useThreads(t *testing.T, n int) {
	t.Setenv("GOMAXPROCS", strconv.Itoa(n))
	previous := runtime.GOMAXPROCS(n)
	t.Cleanup(func() { runtime.GOMAXPROCS(previous) })
}

// A receive from an expired timer fires it on the receiver's thread. In a plain synctest bubble,
// this test crashes the race detector.
func TestBubbleExpiredTimers(t *testing.T) {
	useThreads(t, 4)
	Bubble(t, func(t *testing.T) {
		var wg sync.WaitGroup
		for range 16 {
			wg.Go(func() {
				for range 20_000 {
					<-time.After(0)
				}
			})
		}
		wg.Wait()
	})
}

func TestBubbleThreads(t *testing.T) {
	const threads = 4
	useThreads(t, threads)
	want := threads
	if raceEnabled {
		want = 1
	}
	Bubble(t, func(t *testing.T) {
		check := func() {
			if got := runtime.GOMAXPROCS(0); got != want {
				t.Errorf("got %d threads in the bubble, want %d", got, want)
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
