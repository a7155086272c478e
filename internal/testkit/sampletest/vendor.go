// Package sampletest plays the other party in the tests of the manual's samples: an outside API, or parallel callers.
// It shares no code with the limiter, so that a mistake in Stint's counting cannot cancel itself out.
// Call it in virtual time.
package sampletest

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// A Counting is the way in which a vendor enforces its limit.
type Counting string

// The usual ways to count.
const (
	RollingWindow Counting = "rolling window"
	FixedWindow   Counting = "fixed window"
	Bucket        Counting = "bucket"
)

// A Vendor is an outside API that accepts a cost of Limit in each Period. It is safe for concurrent use.
type Vendor struct {
	Counting Counting
	Limit    int64
	Period   time.Duration

	mu       sync.Mutex
	accepted []arrival // oldest first
	rejected int
}

type arrival struct {
	at   time.Time
	cost int64
}

// EachVendor runs a subtest with a new vendor for each way to count.
func EachVendor(t *testing.T, limit int64, period time.Duration, test func(*testing.T, *Vendor)) {
	for _, counting := range []Counting{RollingWindow, FixedWindow, Bucket} {
		t.Run(string(counting), func(t *testing.T) {
			if counting != RollingWindow { // which is the strictest
				testkit.Long(t)
			}
			test(t, &Vendor{Counting: counting, Limit: limit, Period: period})
		})
	}
}

// Call reports whether v accepts a call, which takes 20 to 50 ms to reach it.
func (v *Vendor) Call(cost int64) bool {
	time.Sleep(20*time.Millisecond + rand.N(30*time.Millisecond))

	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	if v.usedLocked(now)+float64(cost) > float64(v.Limit) {
		v.rejected++
		return false
	}
	v.accepted = append(v.accepted, arrival{now, cost})
	return true
}

func (v *Vendor) usedLocked(now time.Time) float64 {
	switch v.Counting {
	case RollingWindow:
		return v.acceptedSinceLocked(now.Add(-v.Period))
	case FixedWindow:
		return v.acceptedSinceLocked(now.Truncate(v.Period))
	}
	var used float64
	var last time.Time
	for _, a := range append(v.accepted, arrival{at: now}) {
		used = max(used-v.sustained(a.at.Sub(last)), 0) + float64(a.cost)
		last = a.at
	}
	return used
}

func (v *Vendor) acceptedSinceLocked(start time.Time) (cost float64) {
	for _, a := range v.accepted {
		if !a.at.Before(start) {
			cost += float64(a.cost)
		}
	}
	return cost
}

// sustained returns the cost that v accepts in the time d, on average.
func (v *Vendor) sustained(d time.Duration) float64 {
	return float64(v.Limit) * d.Seconds() / v.Period.Seconds()
}

// RoundTrip serves a call with a cost of 1. A rejection asks for a pause of one second.
func (v *Vendor) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if !v.Call(1) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	}
	return w.Result(), nil
}

// Overload starts jobs at twice v's limit for a number of periods, ten at a time. job gets its own number, and must
// make one call of the given cost through a sample. The test fails if v rejects a call, or if it gets less than 85%
// of its sustained rate in those periods.
func (v *Vendor) Overload(t *testing.T, periods int, cost int64, job func(ctx context.Context, i int)) {
	t.Helper()
	const group = 10
	start, length := time.Now(), time.Duration(periods)*v.Period
	ctx, cancel := context.WithCancel(t.Context())
	var jobs sync.WaitGroup
	for first := 0; time.Since(start) < length; first += group {
		for i := range group {
			jobs.Go(func() { job(ctx, first+i) })
		}
		time.Sleep(v.Period * time.Duration(group*cost) / time.Duration(2*v.Limit))
	}
	cancel()
	jobs.Wait()

	v.mu.Lock()
	defer v.mu.Unlock()
	inTime := v.acceptedSinceLocked(start) - v.acceptedSinceLocked(start.Add(length))
	share := 100 * inTime / v.sustained(length)
	t.Logf("the vendor rejected %d calls, and got %.1f%% of its sustained rate", v.rejected, share)
	if v.rejected > 0 || share < 85 {
		t.Error("want no rejection, and at least 85%")
	}
}
