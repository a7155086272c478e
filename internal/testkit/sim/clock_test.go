package sim

import (
	"math"
	"testing"
)

// clock.when inverts clock.read: it returns the first virtual time at which the clock shows a reading, for
// any offset and drift.
func TestClockWhenInvertsRead(t *testing.T) {
	for _, c := range []clock{
		{offset: 0, ppb: 0},
		{offset: 5, ppb: 500_000},
		{offset: Second, ppb: -500_000},
		{offset: -90 * Second, ppb: 499_999},
		{offset: 1 << 40, ppb: 1},
	} {
		for _, virtual := range []int64{1, 2, 999, Second, Second + 1, 77*Second + 123, 1000 * Second} {
			local := c.read(virtual)
			if got := c.when(local); got > virtual || c.read(got) < local || got > 0 && c.read(got-1) >= local {
				t.Errorf("%+v: when(%d) = %d, want the first time with that reading, at most %d", c, local, got, virtual)
			}
		}
		if got := c.when(math.MaxInt64); got != never {
			t.Errorf("%+v: when(MaxInt64) = %d, want never (%d)", c, got, never)
		}
	}
}
