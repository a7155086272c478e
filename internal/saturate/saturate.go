// Package saturate provides int64 arithmetic that clamps on overflow instead of wrapping.
package saturate

import "math"

// Add returns a + b, clamped to the range of int64.
func Add(a, b int64) int64 {
	if c := a + b; (c > a) == (b > 0) {
		return c
	}
	if b > 0 {
		return math.MaxInt64
	}
	return math.MinInt64
}

// Sub returns a − b, clamped to the range of int64.
func Sub(a, b int64) int64 {
	if c := a - b; (c < a) == (b > 0) {
		return c
	}
	if b > 0 {
		return math.MinInt64
	}
	return math.MaxInt64
}
