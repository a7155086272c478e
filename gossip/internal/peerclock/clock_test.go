package peerclock

import (
	"math"
	"testing"

	"pgregory.net/rapid"
)

const (
	ms     int64 = 1_000_000
	second       = 1000 * ms
	start        = 100 * second
)

// Observe takes a frame's receive time on this node's clock, and then its send time on the origin's. The offset is
// the smallest recent difference. A pause is a stop of a monotonic clock, as when a machine is suspended.

// clockAfterOneFrame returns a clock that has seen one frame at start, with an offset of 0.
func clockAfterOneFrame() *Clock {
	c := new(Clock)
	c.SetWall(start, WallOffset{Known: true})
	c.Observe(start, start)
	return c
}

// The model keeps every frame's delay. The offset is late by the smallest of the last 30 to 60 s.
func TestOffsetMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		trueOffset := rapid.Int64Range(-1e15, 1e15).Draw(t, "offset")
		now := start
		delays := map[int64]int64{} // by time of arrival
		smallestWithin := func(period int64) int64 {
			smallest := int64(math.MaxInt64)
			for at, delay := range delays {
				if now-at < period {
					smallest = min(smallest, delay)
				}
			}
			return smallest
		}

		var c Clock
		for range 40 {
			now += rapid.Int64Range(1, 20).Draw(t, "seconds") * second
			delays[now] = rapid.Int64Range(0, 1000).Draw(t, "delay") * ms
			sent := now - delays[now] - trueOffset
			c.Observe(now, sent)

			late := c.Offset() - trueOffset
			if low, high := smallestWithin(60*second), smallestWithin(30*second); late < low || late > high {
				t.Fatalf("the offset is late by %d, want %d to %d", late, low, high)
			}
			if got, want := c.Local(now, sent), now-delays[now]+late; got != want {
				t.Fatalf("the frame is dated %d, want %d", got, want)
			}
			if got := c.Local(now, math.MaxInt64); got != now {
				t.Fatalf("a future time is dated %d, want %d", got, now)
			}
		}
	})
}

func TestOnlyAFrameMakesTheClockKnown(t *testing.T) {
	var c Clock
	c.ObserveSilence(start, start)
	c.SetWall(start, WallOffset{Known: true})
	c.SetWall(start, WallOffset{Raw: second, Known: true})
	if c.Known() || !clockAfterOneFrame().Known() {
		t.Errorf("known without a frame: %t; with one: %t; want false and true", c.Known(), clockAfterOneFrame().Known())
	}
}

// A frame that arrives after a long silence does not set the offset to its own delay. The offset grows only by the
// possible drift, which is 1/4096 of the silence.
func TestFrameHeldBackByPartitionKeepsItsAge(t *testing.T) {
	const drift = 20 * ms
	const silence = 4096 * drift
	c := clockAfterOneFrame()
	c.ObserveSilence(start+silence, silence)
	c.Observe(start+silence, start)
	if got := c.Offset(); got != drift {
		t.Errorf("got offset %d, want %d", got, drift)
	}
}

// If the origin's wall clock jumps ahead by more than minPause, the offset grows by the jump. A frame that arrives
// on time undoes that.
func TestWallJumpCountsAsSuspendUntilDisproved(t *testing.T) {
	for jump, want := range map[int64]int64{-second: 0, minPause: 0, minPause + 1: minPause + 1} {
		c := clockAfterOneFrame()
		c.SetWall(start, WallOffset{}) // must not erase the known one
		c.SetWall(start, WallOffset{Raw: jump, Known: true})
		if got := c.Offset(); got != want {
			t.Errorf("jump of %d: got offset %d, want %d", jump, got, want)
		}

		c.Observe(start+second, start+second)
		if got := c.Offset(); got != 0 {
			t.Errorf("jump of %d, then a frame on time: got offset %d, want 0", jump, got)
		}
	}
}

// If the offset dates a frame more than minPause before it can have been sent, the origin has paused, and that
// frame sets a new offset.
func TestImpossiblyOldFrameRevealsOriginsPause(t *testing.T) {
	const now = start + second
	for pause, want := range map[int64]int64{minPause: 0, minPause + 1: minPause + 1} {
		c := clockAfterOneFrame()
		c.ExpectFrameAfter(now)
		c.ExpectFrameAfter(start) // the later time counts
		c.Observe(now, now-pause)
		c.Observe(now, start) // the expectation was for one frame, so this one is only slow
		if got := c.Offset(); got != want {
			t.Errorf("pause of %d: got offset %d, want %d", pause, got, want)
		}
	}
}

// If a frame seems more than minPause faster than any before, this node may have paused. TakeOwnPause reports that
// once.
func TestOwnPauseIsReportedOnce(t *testing.T) {
	for pause, want := range map[int64]bool{minPause: false, minPause + 1: true} {
		c := clockAfterOneFrame()
		c.Observe(start, start+pause)
		if first, again := c.TakeOwnPause(), c.TakeOwnPause(); first != want || again {
			t.Errorf("pause of %d: got %t, then %t; want %t, then false", pause, first, again, want)
		}
	}
}

func TestSkewIsExactOnASymmetricLink(t *testing.T) {
	const delay, monotonicAhead, wallAhead = 3 * ms, 50 * second, 7 * second
	ours := WallOffset{Raw: 1e18, Known: true}
	var c Clock
	c.Observe(start+delay, start+monotonicAhead)
	if _, known := c.Skew(ours, 2*delay); known {
		t.Error("the skew is known before the origin has reported its wall clock")
	}
	c.SetWall(start+delay, WallOffset{Raw: ours.Raw + wallAhead - monotonicAhead, Known: true})
	if got, known := c.Skew(ours, 2*delay); got != wallAhead || !known {
		t.Errorf("got %d, %t; want %d", got, known, wallAhead)
	}
}
