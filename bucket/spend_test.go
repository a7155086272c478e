package bucket

import (
	"math"
	"testing"

	"pgregory.net/rapid"
)

// Spend is Take, Extend and Remaining, by the quick way and the other.
func TestSpendIsTakeExtendRemaining(t *testing.T) {
	quick := 0
	check := func(t *rapid.T, maxEvents int64, counts *rapid.Generator[int64]) {
		number := rapid.OneOf(rapid.Int64Range(0, 2_000), rapid.Int64Range(0, 1<<40), rapid.Int64())
		l := New(rapid.Int64Range(1, maxEvents).Draw(t, "events"), number.Draw(t, "per"), number.Draw(t, "burst"))
		now := number.Draw(t, "now")
		s := State{At: number.Draw(t, "at")}
		if l.den > 1 {
			s.Rem = rapid.Uint64Range(0, l.den-1).Draw(t, "rem")
		}
		r := Run{rapid.OneOf(number, rapid.Just(int64(math.MaxInt64))).Draw(t, "run n"), number.Draw(t, "run m")}
		n := counts.Draw(t, "n")
		if n == 1 && l.den == 1 {
			quick++
		}

		wantS, ok := l.Take(s, now, n)
		wantR, wantLeft := r, l.Remaining(wantS, now)
		if ok && n > 0 {
			wantR = l.Extend(r, now, n)
		}
		wantRetry := int64(0)
		if !ok {
			if wantRetry = l.RetryAfter(wantS, now, n); wantRetry == 0 {
				wantRetry = Never
			}
		}

		left, retry := l.Spend(&s, &r, now, n)
		if left != wantLeft || retry != wantRetry || r != wantR {
			t.Fatalf("got %d left, %d to wait, run %v; want %d, %d, %v", left, retry, r, wantLeft, wantRetry, wantR)
		}
		if s != wantS && (s.At > now || wantS.At > now) { // what is full is full, whenever it became so
			t.Fatalf("got state %v, want %v", s, wantS)
		}
	}
	one := rapid.Just(int64(1))
	rapid.Check(t, func(t *rapid.T) { check(t, 1000, rapid.OneOf(one, rapid.Int64Range(0, 100))) })
	rapid.Check(t, func(t *rapid.T) { check(t, 1, one) }) // the inputs of the fast path
	if quick == 0 {
		t.Error("no take went the quick way")
	}
}

// To multiply by the reciprocal is to divide, whatever the interval.
func TestWholeDivides(t *testing.T) {
	for d := range 64 {
		for _, d := range []uint64{1<<d - 1, 1 << d, 1<<d + 1, 3<<d/2 + 7, 1e9 >> d, 86_400e9 >> d} {
			if d == 0 || d > maxSpan {
				continue
			}
			l := New(1, int64(d), 1)
			if l.num != d {
				t.Fatalf("T of one in %d is %d", d, l.num)
			}
			for q := range 62 {
				for _, ns := range []uint64{d<<q - 1, d << q, d<<q + 1, maxSpan >> q, maxSpan>>q - 1, 1<<q + d/3} {
					if ns >= maxSpan {
						ns = maxSpan - 1 - ns%d%maxSpan
					}
					if got, want := l.whole(int64(ns)), int64(ns/d); got != want {
						t.Fatalf("%d / %d = %d, want %d", ns, d, got, want)
					}
				}
			}
		}
	}
}
