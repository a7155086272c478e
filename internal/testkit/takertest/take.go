package takertest

import (
	"math"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

// overCapacity checks that a fresh key cannot take more than the limit's capacity.
func overCapacity(r *Rig, l stint.Limit) {
	if d := r.take(r.key(), l, 101); d.OK || d.RetryAfter != stint.Never || d.Remaining != 100 {
		r.Errorf("take 101: got %+v, want a permanent denial", d)
	}
	r.checkRemaining(100, r.key(), l)
	if d := r.take(r.key(), l, 1); !d.OK || d.Remaining != 99 {
		r.Errorf("take 1: got %+v, want allowed with 99 remaining", d)
	}
	r.checkRemaining(99, r.key(), l)
}

// takeSequence checks the decisions for consecutive takes of one key.
func takeSequence(r *Rig, l stint.Limit) {
	steps := []struct {
		n, remaining int64
		ok           bool
	}{
		{0, 100, true}, {1, 99, true}, {30, 69, true}, {70, 69, false}, {0, 69, true}, {69, 0, true},
		{1, 0, false}, {0, 0, true}, {100, 0, false}, {math.MaxInt64, 0, false},
	}
	for i, step := range steps {
		if d := r.peek(r.key(), l, step.n); d.OK != step.ok {
			r.Errorf("step %d: Peek(%d) = %+v", i, step.n, d)
		}
		d := r.take(r.key(), l, step.n)
		if d.OK != step.ok || d.Remaining != step.remaining {
			r.Errorf("step %d: got %+v for n=%d, want %v and %d left", i, d, step.n, step.ok, step.remaining)
		}
		r.checkRemaining(step.remaining, r.key(), l)
	}
}

// repeatedDenials checks that denials do not extend RetryAfter.
func repeatedDenials(r *Rig, l stint.Limit) {
	r.take(r.key(), l, 100)
	since := time.Now()
	first := r.take(r.key(), l, 1)
	var last stint.Decision
	for range 50 {
		last = r.take(r.key(), l, 1)
	}
	if first.OK || last.OK {
		r.Fatalf("got %+v, then %+v", first, last)
	}
	r.checkCountdown("RetryAfter after 50 denials", last.RetryAfter, first.RetryAfter, since)
	r.checkRemaining(0, r.key(), l)
}

// retryAfterAccuracy checks that waiting for RetryAfter is necessary and sufficient.
func retryAfterAccuracy(r *Rig, l stint.Limit) {
	l.Name, l.Events, l.Per = "retry", 5, 200*time.Millisecond
	for _, n := range []int64{1, 3, 5} {
		before, d := r.takeUntilDenied(l, n)
		if d.RetryAfter == stint.Never {
			r.Fatalf("got %+v for n=%d", d, n)
		}
		r.pause(d.RetryAfter / 2)
		if early := r.take(r.key(), l, n); early.OK && time.Since(before) < d.RetryAfter-r.Grain {
			r.Errorf("%d allowed %v after a denial with RetryAfter %v", n, time.Since(before), d.RetryAfter)
		}
		_, d = r.takeUntilDenied(l, n)
		r.pause(d.RetryAfter)
		if late := r.take(r.key(), l, n); !late.OK {
			r.Errorf("%d denied after waiting for RetryAfter, %v: %+v", n, d.RetryAfter, late)
		}
	}
}

// takeUntilDenied takes until a request is denied, and returns that request's start time and
// decision.
func (r *Rig) takeUntilDenied(l stint.Limit, n int64) (before time.Time, d stint.Decision) {
	r.Helper()
	for range 10_000 {
		before = time.Now()
		taker := r.Takers[0]
		d, err := taker.Take(bg, r.key(), l, n)
		r.must(err)
		if r.checkInvariants(d, l, n); !d.OK {
			r.Sync()
			return before, d
		}
	}
	r.Fatalf("%d of %s were never denied", n, l)
	return before, d
}

// largeValues checks counts and limits near the largest int64.
func largeValues(r *Rig, l stint.Limit) {
	const upper = math.MaxInt64
	if d := r.take(r.key(), l, upper); d.OK || d.RetryAfter != stint.Never {
		r.Errorf("got %+v for MaxInt64 events, want a permanent denial", d)
	}
	r.checkRemaining(100, r.key(), l)
	l.Name, l.Events, l.Per = "huge", upper, 87_648*time.Hour
	left, since := int64(upper), time.Now()
	for _, n := range []int64{1<<62 + 1, 1<<53 + 1, 1} {
		left -= n
		d := r.take(r.key(), l, n)
		lower, upper := left, left+maxRefill(l, time.Since(since))
		if r.Grain > 0 { // 29 events a nanosecond: the rate is accurate to one part per million
			lower -= left / 1_000_000
		}
		if !d.OK || d.Remaining < lower || d.Remaining > upper {
			r.Errorf("got %+v for n=%d, want %d to %d left", d, n, lower, upper)
		}
	}
	if d := r.take(r.key(), l, upper); d.OK || d.RetryAfter == stint.Never {
		r.Errorf("got %+v for the full capacity, want a temporary denial", d)
	}
}

// maxRefill returns an upper bound on the events that a bucket refills in d.
func maxRefill(l stint.Limit, d time.Duration) int64 {
	if l.Algorithm != stint.TokenBucket && l.Algorithm != stint.LeakyBucket {
		return 0
	}
	return int64(float64(l.Events)*(float64(d)/float64(l.Per))*1.001) + 1
}

// nameCollisions checks limit names and keys that would collide if concatenated.
func nameCollisions(r *Rig, l stint.Limit) {
	pairs := [][2]string{
		{"api", "x"}, {"other", "x"}, {"a", "b/c"}, {"a/b", "c"}, {"a", "b:c"}, {"a:b", "c"}, {"a}", "b"}, {"a", "}b"},
		{"{a}", "b"}, {"a", ""}, {"a", "a"},
	}
	for i, p := range pairs {
		if d := r.take(p[1]+r.key(), l.WithName(p[0]), int64(i)+1); !d.OK || d.Remaining != 99-int64(i) {
			r.Errorf("limit %q, key %q: got %+v for a fresh key", p[0], p[1], d)
		}
	}
	for i, p := range pairs {
		r.checkRemaining(99-int64(i), p[1]+r.key(), l.WithName(p[0]))
	}
}

// arbitraryKeys checks that any byte string is a valid key.
func arbitraryKeys(r *Rig, l stint.Limit) {
	long := strings.Repeat("k", 10_000)
	odd := []string{
		"", " ", "\n", "a\r\nb", "{}", "{", "}", "{a}b", "{a}c", "a{", "\x00", "\xff\xfe", "*1", long, long + "1", "日本", "%s%d", "ä",
	}
	l.Name = "odd" + string(rune('a'+int(l.Algorithm)))
	for i, key := range odd {
		if d := r.take(key, l, int64(i)+1); !d.OK || d.Remaining != 99-int64(i) {
			r.Errorf("key %.20q: got %+v", key, d)
		}
	}
	for i, key := range odd {
		r.checkRemaining(99-int64(i), key, l)
	}
}
