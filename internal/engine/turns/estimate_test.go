package turns

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestEstimate(t *testing.T) {
	const s = time.Second
	window := Rate{Events: 10, Per: time.Minute, Capacity: 10}
	bucket := Rate{Events: 10, Per: time.Minute, Capacity: 10, Bucket: true}
	leaky := Rate{Events: 10, Per: time.Minute, Capacity: 10, Bucket: true, Leaky: true}
	for name, tc := range map[string]struct {
		rate            Rate
		peek            Peek
		n, ahead, moved int64
		peekSize        int64
		want            time.Duration
	}{
		"all fit":                  {bucket, Peek{}, 2, 3, 0, 5, 0},
		"within the burst":         {bucket, Peek{RetryAfter: 6 * s}, 1, 9, 0, 10, 6 * s},
		"beyond the burst":         {bucket, Peek{RetryAfter: 6 * s}, 2, 11, 0, 10, 24 * s},
		"one counted twice":        {bucket, Peek{RetryAfter: 6 * s}, 1, 9, 1, 10, 0},
		"one that did not":         {bucket, Peek{}, 1, 9, 1, 10, 0},
		"a long queue that moves":  {bucket, Peek{RetryAfter: 60 * s}, 1, 109, 1, 10, 654 * s},
		"the delay":                {leaky, Peek{ResetAfter: 12 * s}, 1, 2, 0, 3, 24 * s},
		"a place counted twice":    {leaky, Peek{ResetAfter: 12 * s}, 1, 2, 1, 3, 18 * s},
		"a ban":                    {leaky, Peek{RetryAfter: time.Hour}, 1, 2, 0, 3, time.Hour},
		"the next window":          {window, Peek{RetryAfter: 5 * s}, 1, 19, 0, 10, 5 * s},
		"and one more":             {window, Peek{RetryAfter: 5 * s}, 1, 20, 0, 10, 65 * s},
		"a window's last event":    {window, Peek{RetryAfter: 5 * s}, 1, 9, 1, 10, 0},
		"a window's queue moves":   {window, Peek{RetryAfter: 5 * s}, 1, 30, 1, 10, 60 * s},
		"too large":                {bucket, Peek{RetryAfter: Never}, 11, 3, 1, 11, Never},
		"blocked":                  {Rate{}, Peek{RetryAfter: Never}, 1, 3, 0, 1, Never},
		"a huge queue is possible": {bucket, Peek{}, 1, math.MaxInt64, 0, 10, Never - 1},
	} {
		size, got := tc.rate.PeekSize(tc.n, tc.ahead), tc.rate.Estimate(tc.peek, tc.n, tc.ahead, tc.moved)
		if size != tc.peekSize || got != tc.want {
			t.Errorf("%s: got a peek at %d and %v, want %d and %v", name, size, got, tc.peekSize, tc.want)
		}
	}
}

func TestSlowestFirst(t *testing.T) {
	want := []Rate{
		{Events: 1e6, Per: 24 * time.Hour}, // a quota, although its rate is the highest
		{Events: 10, Per: time.Hour, Bucket: true},
		{Events: 2, Per: time.Minute, Bucket: true},
		{Events: 1, Per: time.Second, Bucket: true},
		{Events: 120, Per: time.Minute},
	}
	got := slices.Clone(want)
	slices.Reverse(got)
	slices.SortFunc(got, SlowestFirst)
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
