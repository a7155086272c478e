package takertest

import (
	"math"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

// case 2: more than the limit ever holds, of a fresh key.
func moreThanEver(r *Rig, l stint.Limit) {
	if d := r.take(r.key(), l, 101); d.OK || d.RetryAfter != stint.Never || d.Remaining != 100 {
		r.Errorf("got %+v of 101, want refused for ever", d)
	}
	r.remain(100, r.key(), l)
	if d := r.take(r.key(), l, 1); !d.OK || d.Remaining != 99 {
		r.Errorf("got %+v of 1", d)
	}
	r.remain(99, r.key(), l)
}

// What a key's takes are answered, one after another.
func answers(r *Rig, l stint.Limit) {
	steps := []struct {
		n, remaining int64
		ok           bool
	}{
		{0, 100, true}, {1, 99, true}, {30, 69, true}, {70, 69, false}, {0, 69, true}, {69, 0, true},
		{1, 0, false}, {0, 0, true}, {100, 0, false}, {math.MaxInt64, 0, false},
	}
	for i, step := range steps {
		if d := r.peek(r.key(), l, step.n); d.OK != step.ok {
			r.Errorf("step %d: a look at %d says %+v", i, step.n, d)
		}
		d := r.take(r.key(), l, step.n)
		if d.OK != step.ok || d.Remaining != step.remaining {
			r.Errorf("step %d: got %+v of %d, want %v and %d left", i, d, step.n, step.ok, step.remaining)
		}
		r.remain(step.remaining, r.key(), l)
	}
}

// case 9: refusals do not make a wait longer.
func hammering(r *Rig, l stint.Limit) {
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
	r.about("RetryAfter after 50 refusals", last.RetryAfter, first.RetryAfter, since)
	r.remain(0, r.key(), l)
}

// case 17: to wait for RetryAfter is enough, and less is not.
func retryAfterIsTrue(r *Rig, l stint.Limit) {
	l.Name, l.Events, l.Per = "retry", 5, 200*time.Millisecond
	for _, n := range []int64{1, 3, 5} {
		before, d := r.untilRefused(l, n)
		if d.RetryAfter == stint.Never {
			r.Fatalf("got %+v of %d", d, n)
		}
		r.pause(d.RetryAfter / 2)
		if early := r.take(r.key(), l, n); early.OK && time.Since(before) < d.RetryAfter-r.Grain {
			r.Errorf("%d admitted %v after a refusal, to be tried again after %v", n, time.Since(before), d.RetryAfter)
		}
		_, d = r.untilRefused(l, n)
		r.pause(d.RetryAfter)
		if late := r.take(r.key(), l, n); !late.OK {
			r.Errorf("%d refused after a wait of RetryAfter, %v: %+v", n, d.RetryAfter, late)
		}
	}
}

// untilRefused takes until it is refused, and says when that was asked.
func (r *Rig) untilRefused(l stint.Limit, n int64) (before time.Time, d stint.Decision) {
	r.Helper()
	for range 10_000 {
		before = time.Now()
		taker := r.Takers[0]
		d, err := taker.Take(bg, r.key(), l, n)
		r.must(err)
		if r.sane(d, l, n); !d.OK {
			r.Sync()
			return before, d
		}
	}
	r.Fatalf("%d of %s are never refused", n, l)
	return before, d
}

// case 7: amounts and limits near the largest int64.
func huge(r *Rig, l stint.Limit) {
	const most = math.MaxInt64
	if d := r.take(r.key(), l, most); d.OK || d.RetryAfter != stint.Never {
		r.Errorf("got %+v of all there is", d)
	}
	r.remain(100, r.key(), l)
	l.Name, l.Events, l.Per = "huge", most, 87_648*time.Hour
	left, since := int64(most), time.Now()
	for _, n := range []int64{1<<62 + 1, 1<<53 + 1, 1} {
		left -= n
		d := r.take(r.key(), l, n)
		least, most := left, left+regained(l, time.Since(since))
		if r.Grain > 0 { // 29 events a nanosecond: a rate is kept to a millionth
			least -= left / 1_000_000
		}
		if !d.OK || d.Remaining < least || d.Remaining > most {
			r.Errorf("got %+v of %d, want %d to %d left", d, n, least, most)
		}
	}
	if d := r.take(r.key(), l, most); d.OK || d.RetryAfter == stint.Never {
		r.Errorf("got %+v of all that was there", d)
	}
}

// regained is at most how many events a bucket gets back in so much time.
func regained(l stint.Limit, d time.Duration) int64 {
	if l.Algorithm != stint.TokenBucket && l.Algorithm != stint.LeakyBucket {
		return 0
	}
	return int64(float64(l.Events)*(float64(d)/float64(l.Per))*1.001) + 1
}

// case 24: names and keys that run into one another when they are joined.
func names(r *Rig, l stint.Limit) {
	pairs := [][2]string{
		{"api", "x"}, {"other", "x"}, {"a", "b/c"}, {"a/b", "c"}, {"a", "b:c"}, {"a:b", "c"}, {"a}", "b"}, {"a", "}b"},
		{"{a}", "b"}, {"a", ""}, {"a", "a"},
	}
	for i, p := range pairs {
		if d := r.take(p[1]+r.key(), l.WithName(p[0]), int64(i)+1); !d.OK || d.Remaining != 99-int64(i) {
			r.Errorf("limit %q, key %q: got %+v of a fresh key", p[0], p[1], d)
		}
	}
	for i, p := range pairs {
		r.remain(99-int64(i), p[1]+r.key(), l.WithName(p[0]))
	}
}

// case 26: any bytes are a key.
func keys(r *Rig, l stint.Limit) {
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
		r.remain(99-int64(i), key, l)
	}
}
