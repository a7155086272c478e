package strict

import (
	"math"
	"math/big"
	"math/bits"

	"github.com/stint-go/stint/bucket"
)

// span is a length of time as scripts count it: micros + frac/base microseconds, with the base of its rate.
// Both are whole numbers below 2^53, which a double holds exactly.
type span struct{ micros, frac uint64 }

func (s span) after(t span) bool {
	return s.micros > t.micros || (s.micros == t.micros && s.frac > t.frac)
}

const (
	maxBase  = 1 << 52 // the sum of two fractions stays below 2^53
	maxWhole = 1 << 52 // µs, 142 years; so does that of two spans
)

// rate is T, the time to refill one event, as num/base µs. It is exact if base fits in 52 bits,
// which holds up to 4·10^12 events per second. Above that T is rounded up to 1/2^52 µs, so the
// rate never exceeds the limit and is at most 0.03% low up to 10^18 per second.
type rate struct {
	num, base uint64
	den       uint64 // of T in ns, in lowest terms: what bucket.State.Rem counts in
}

func newRate(events, perNanos int64) rate {
	num := big.NewInt(perNanos)
	den := new(big.Int).Mul(big.NewInt(events), big.NewInt(1000))
	g := new(big.Int).GCD(nil, nil, num, den)
	num.Quo(num, g)
	den.Quo(den, g)
	common := new(big.Int).GCD(nil, nil, big.NewInt(events), big.NewInt(perNanos))
	r := rate{den: uint64(events) / common.Uint64()}
	if den.IsUint64() && den.Uint64() <= maxBase {
		r.num, r.base = num.Uint64(), den.Uint64()
		return r
	}
	// The denominator is too large for a script, so T is rounded up to a multiple of 1/maxBase.
	num.Lsh(num, 52)
	up, rest := num.QuoRem(num, den, new(big.Int))
	if rest.Sign() > 0 {
		up.Add(up, big.NewInt(1))
	}
	r.num, r.base = up.Uint64(), maxBase
	return r
}

// span returns n·T, capped at maxWhole.
func (r rate) span(n int64) span {
	hi, lo := bits.Mul64(uint64(max(n, 0)), r.num)
	if hi >= r.base { // the quotient exceeds 64 bits, and Div64 would panic
		return span{micros: maxWhole}
	}
	w, f := bits.Div64(hi, lo, r.base)
	if w >= maxWhole {
		return span{micros: maxWhole}
	}
	return span{w, f}
}

// state returns a bucket that is full at time s. It is exact except for rounded rates, where it
// rounds up to the bucket's resolution.
func (r rate) state(s span) bucket.State {
	// Split the fraction of a microsecond into whole nanoseconds and rem/r.den of one.
	hi, lo := bits.Mul64(s.frac, 1000)
	ns, rest := bits.Div64(hi, lo, r.base)
	hi, lo = bits.Mul64(rest, r.den)
	rem, left := bits.Div64(hi, lo, r.base)
	if left > 0 {
		rem++
	}
	at := int64(s.micros*1000 + ns)
	if rem >= r.den {
		return bucket.State{At: at + 1}
	}
	return bucket.State{At: at, Rem: rem}
}

// scaled converts a span at rate from to the same number of events at rate r. It rounds up, so
// that changing a limit never creates events.
func (r rate) scaled(s span, from rate) span {
	// s has (s.micros·from.base + s.frac) ÷ from.num events. Each takes r.num units of 1/r.base µs.
	n := new(big.Int).Mul(big.NewInt(int64(s.micros)), new(big.Int).SetUint64(from.base))
	n.Add(n, new(big.Int).SetUint64(s.frac))
	n.Mul(n, new(big.Int).SetUint64(r.num))
	n, rest := n.QuoRem(n, new(big.Int).SetUint64(from.num), new(big.Int))
	if rest.Sign() > 0 {
		n.Add(n, big.NewInt(1))
	}
	w, f := n.QuoRem(n, new(big.Int).SetUint64(r.base), new(big.Int))
	if !w.IsUint64() || w.Uint64() >= maxWhole {
		return span{micros: maxWhole}
	}
	return span{w.Uint64(), f.Uint64()}
}

// ceilToMicro rounds nanoseconds up to whole microseconds, the resolution of Redis's clock.
func ceilToMicro(ns int64) int64 {
	if ns > math.MaxInt64-999 {
		return ns
	}
	return (ns + 999) / 1000 * 1000
}
