package strict

import (
	"math/big"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// micros is a span of a rate, exactly.
func (r rate) micros(s span) *big.Rat {
	return new(big.Rat).Add(new(big.Rat).SetInt64(int64(s.micros)), new(big.Rat).SetFrac(
		new(big.Int).SetUint64(s.frac), new(big.Int).SetUint64(r.base)))
}

// one is T, exactly.
func (r rate) one() *big.Rat {
	return new(big.Rat).SetFrac(new(big.Int).SetUint64(r.num), new(big.Int).SetUint64(r.base))
}

// TestSpans: n·T is exact and agrees with package bucket. A rate change preserves usage,
// rounding up by less than one unit.
func TestSpans(t *testing.T) {
	rnd := testkit.Rand(t)
	some := func() rate { return newRate(1+rnd.Int64N(1<<rnd.IntN(62)), 1+rnd.Int64N(1<<(20+rnd.IntN(30)))) }
	for range 2000 {
		from, to := some(), some()
		n := rnd.Int64N(1 << rnd.IntN(40))
		s := from.span(n)
		exact := new(big.Rat).Mul(from.one(), new(big.Rat).SetInt64(n))
		if s.micros < maxWhole && from.micros(s).Cmp(exact) != 0 {
			t.Fatalf("%d events at %+v: got %+v", n, from, s)
		}
		s.micros >>= 8 // parts of an event
		want := new(big.Rat).Mul(from.micros(s), new(big.Rat).Quo(to.one(), from.one()))
		got := to.scaled(s, from)
		if got.micros >= maxWhole {
			continue
		}
		off := new(big.Rat).Sub(to.micros(got), want)
		if part := new(big.Rat).SetFrac(big.NewInt(1), new(big.Int).SetUint64(to.base)); off.Sign() < 0 || off.Cmp(part) >= 0 {
			t.Fatalf("%+v of %+v is %+v of %+v: off by %s µs", s, from, got, to, off.FloatString(30))
		}
		told := to.state(got)
		ns := new(big.Rat).Add(new(big.Rat).SetInt64(told.At), new(big.Rat).SetFrac(
			new(big.Int).SetUint64(told.Rem), new(big.Int).SetUint64(to.den)))
		ns.Sub(ns, new(big.Rat).Mul(to.micros(got), big.NewRat(1000, 1)))
		if part := new(big.Rat).SetFrac(big.NewInt(1), new(big.Int).SetUint64(to.den)); ns.Sign() < 0 || ns.Cmp(part) >= 0 {
			t.Fatalf("%+v at %+v: a bucket is told %+v", got, to, told)
		}
	}
}
