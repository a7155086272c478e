package main

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestDisturbedSliceIsMeasuredAgain(t *testing.T) {
	for _, c := range []struct {
		percents []int // that the host takes in each attempt
		isQuiet  bool
	}{{[]int{0}, true}, {[]int{2}, true}, {[]int{4, 50, 0}, true}, {[]int{4, 4, 4, 4}, false}} {
		testkit.Bubble(t, func(t *testing.T) {
			var stolen time.Duration
			h, runs := host{stolen: func() time.Duration { return stolen }}, 0
			isQuiet, err := h.quietly(func() error {
				time.Sleep(time.Second)
				stolen += time.Duration(c.percents[runs]*runtime.NumCPU()) * time.Second / 100
				runs++
				return nil
			})
			if err != nil || isQuiet != c.isQuiet || runs != len(c.percents) {
				t.Errorf("%v: got %t after %d attempts, and error %v", c.percents, isQuiet, runs, err)
			}
		})
	}
}

func TestRoundCountsOnlyIfAllItsSlicesDo(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var stolen time.Duration
		h := &host{stolen: func() time.Duration { return stolen }}
		tallies := make([]tally, 2)
		for round, want := range []bool{true, false, true} {
			isQuiet, err := addRound(h, tallies, round, func(service int) (tally, error) {
				time.Sleep(time.Second)
				if !want && service == 0 {
					stolen += time.Hour
				}
				return tally{cpu: 1}, nil
			})
			if err != nil || isQuiet != want {
				t.Errorf("round %d: got %t, %v", round, isQuiet, err)
			}
		}
		if tallies[0].cpu != 2 || tallies[1].cpu != 2 {
			t.Errorf("got %+v, want the same two rounds for both services", tallies)
		}
		if h.checkRounds(4, 6) != nil || !errors.Is(h.checkRounds(3, 6), errBusyHost) {
			t.Error("want four of six rounds to be enough, and three too few")
		}
	})
}
