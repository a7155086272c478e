package arrivals

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// maxTakes limits the records of one run to about 3 GB.
const maxTakes = 50_000_000

// Plan assigns each take a server, a key and a time. It is deterministic.
type Plan struct {
	Rate    float64       // takes per second
	For     time.Duration // length of the run
	Servers int           // at least 1
	Keys    int           // at least 1
	Pattern Pattern       // default even
}

// Validate returns all errors in the plan.
func (p Plan) Validate() error {
	var errs []error
	if !(p.Rate > 0) || p.Rate > 1e7 {
		errs = append(errs, fmt.Errorf("invalid rate of %g requests/s: must be more than 0 and at most 10,000,000", p.Rate))
	}
	if p.For <= 0 {
		errs = append(errs, fmt.Errorf("invalid run time %v: use a positive duration", p.For))
	}
	if p.Servers < 1 || p.Keys < 1 {
		errs = append(errs, fmt.Errorf("%d servers and %d keys: use at least one of each", p.Servers, p.Keys))
	}
	if p.Pattern.Skew < 0 || p.Pattern.Skew > 1 || p.Pattern.Burst < 0 {
		errs = append(errs, fmt.Errorf("pattern %v is out of range", p.Pattern))
	}
	if p.Rate*p.For.Seconds() > maxTakes {
		errs = append(errs, fmt.Errorf("%.0f requests exceed the maximum of %d per run: lower the rate or the duration", p.Rate*p.For.Seconds(), maxTakes))
	}
	return errors.Join(errs...)
}

// Len returns the number of takes.
func (p Plan) Len() int { return int(math.Ceil(p.Rate * p.For.Seconds())) }

// At returns when take i is due, relative to the start.
func (p Plan) At(i int) time.Duration {
	if b := p.Pattern.Burst; b > 1 {
		i -= i % b
	}
	return time.Duration(float64(i) / p.Rate * float64(time.Second))
}

// Server returns the server for take i. The first server gets the share Pattern.Skew, if that is
// set. The other takes are distributed round-robin.
func (p Plan) Server(i int) int {
	share := p.Pattern.Skew
	if share == 0 || p.Servers == 1 {
		return i % p.Servers
	}
	before, after := math.Floor(float64(i)*share), math.Floor(float64(i+1)*share)
	if after > before {
		return 0
	}
	return 1 + (i-int(before))%(p.Servers-1)
}

// Key returns the index of the key for take i. Keys are uniformly distributed.
func (p Plan) Key(i int) int {
	hi, _ := bits.Mul64(scatter(uint64(i)), uint64(p.Keys))
	return int(hi)
}

// scatter is the finaliser of splitmix64 (Steele, Lea and Flood 2014).
func scatter(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Drive sends the plan's takes; see [Drive].
func (p Plan) Drive(ctx context.Context, send func(i int), flush func()) int {
	return Drive(ctx, p.Len(), p.At, send, flush)
}

// Drive calls send for each of n takes when it is due, in order, and flush after each batch that was
// due together. Neither may block. It returns the number of takes sent, which is less than n if ctx
// ends first.
func Drive(ctx context.Context, n int, at func(i int) time.Duration, send func(i int), flush func()) int {
	start, timer := time.Now(), time.NewTimer(0)
	defer timer.Stop()
	for i := 0; i < n; {
		select {
		case <-ctx.Done():
			return i
		case <-timer.C:
		}
		for i < n && at(i) <= time.Since(start) {
			send(i)
			i++
		}
		flush()
		if i < n {
			timer.Reset(at(i) - time.Since(start))
		}
	}
	return n
}

// Pattern describes how takes are spread over servers and time. The zero Pattern has equal intervals
// and round-robin servers.
type Pattern struct {
	Skew  float64 // share of the takes that go to the first server; 0: an equal share
	Burst int     // takes sent at once, followed by a pause that keeps the mean rate
}

// ParsePattern reads even, skew=SHARE or burst=N.
func ParsePattern(s string) (Pattern, error) {
	name, value, _ := strings.Cut(s, "=")
	switch strings.ToLower(name) {
	case "even":
		if value == "" {
			return Pattern{}, nil
		}
	case "skew":
		if f, err := strconv.ParseFloat(value, 64); err == nil && f > 0 && f <= 1 {
			return Pattern{Skew: f}, nil
		}
	case "burst":
		if n, err := strconv.Atoi(value); err == nil && n > 0 {
			return Pattern{Burst: n}, nil
		}
	}
	return Pattern{}, fmt.Errorf("invalid pattern %q: use even, skew=0.9 (the first server's share, above 0 and at most 1) or burst=100 (requests at once)", s)
}

// String returns the form that [ParsePattern] reads.
func (p Pattern) String() string {
	switch {
	case p.Skew != 0:
		return fmt.Sprintf("skew=%g", p.Skew)
	case p.Burst != 0:
		return fmt.Sprintf("burst=%d", p.Burst)
	}
	return "even"
}
