package breaker

import (
	"math"
	"testing"
	"time"
)

const (
	breakerMs = int64(time.Millisecond)
	breakerS  = int64(time.Second)
)

func TestBreaker(t *testing.T) {
	var b Breaker
	if b.StartProbe(0) || b.Next() != math.MaxInt64 {
		t.Error("a closed breaker has nothing to do")
	}
	for i := range int64(failureThreshold - 1) {
		if b.Fail(0, i, i) || b.open {
			t.Fatalf("open after %d failures", i+1)
		}
	}
	b.Succeed(0)
	for i := range int64(failureThreshold - 1) { // only consecutive failures count
		b.Fail(0, i, i)
	}
	if b.open || !b.Fail(0, 100*breakerMs, 100*breakerMs) || !b.open {
		t.Fatalf("got %+v, want it open after %d failures in a row", b, failureThreshold)
	}
	if b.Fail(0, 100*breakerMs, 100*breakerMs) || b.Succeed(0) || !b.open {
		t.Errorf("got %+v, want calls from before it opened to be ignored", b)
	}
	due := 100*breakerMs + int64(ProbeInterval)
	if b.Next() != due || b.StartProbe(due-1) || !b.StartProbe(due) {
		t.Errorf("want the first probe at %d", due)
	}
	if b.StartProbe(due) || b.StartProbe(due+breakerS) || b.Next() != math.MaxInt64 {
		t.Error("want one probe at a time")
	}
	b.FinishProbe(due+breakerS, false)
	if again := due + breakerS + int64(ProbeInterval); !b.open || b.Next() != again || !b.StartProbe(again) {
		t.Errorf("got %+v, want another probe", b)
	}
	b.FinishProbe(3*breakerS, true)
	if b.open || !b.halfOpen || b.epoch != 2 {
		t.Errorf("got %+v, want it half-open", b)
	}
	if b.Fail(0, 3*breakerS, 3*breakerS) || b.Fail(1, 3*breakerS, 3*breakerS) || !b.Fail(2, 3*breakerS, 3*breakerS) || !b.open {
		t.Errorf("got %+v, want the first failure while half-open to open it", b)
	}
}

// Calls that overlap fail together, and count as one.
func TestBreakerCountsMomentsOfFailure(t *testing.T) {
	var b Breaker
	for i := range int64(failureThreshold) {
		if b.open {
			t.Fatalf("open after %d broken connections", i)
		}
		for range 100 {
			b.Fail(0, 10*i, 10*i+9)
		}
	}
	if !b.open {
		t.Errorf("got %+v, want it open after %d", b, failureThreshold)
	}
}

func TestBreakerHalfOpenCloses(t *testing.T) {
	halfOpen := Breaker{halfOpen: true, epoch: 2, at: 5 * breakerS}
	b := halfOpen
	if !b.Succeed(2) || b.halfOpen || b.Succeed(2) {
		t.Errorf("got %+v, want the first success to close it, once", b)
	}
	if b.Fail(2, 6*breakerS, 6*breakerS) {
		t.Error("one failure opened it after it closed")
	}
	b = halfOpen
	end := b.at + int64(halfOpenTimeout)
	if b.Next() != end || b.CloseIfIdle(end-1) || !b.CloseIfIdle(end) || b.halfOpen || b.CloseIfIdle(end+1) {
		t.Errorf("got %+v, want an idle half-open breaker to close", b)
	}
	b = halfOpen
	b.FinishProbe(end, true) // a late probe
	if b != (Breaker{halfOpen: true, epoch: 2, at: end + int64(ProbeInterval)}) {
		t.Errorf("got %+v, want the same epoch", b)
	}
}
