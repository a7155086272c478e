package replica

import (
	"testing"

	"github.com/stint-go/stint/bucket"
)

// Each case is a moment in the life of one hold. Unless fixedWindow is set, its key counts in a bucket.
func TestDueChange(t *testing.T) {
	const (
		estimate = 100
		refilled = 30           // of the estimate, by the bucket; an expiry leaves these charged
		all      = bucket.Never // none of the hold's events count any more

		// Actual costs. Only lowCost is below what has refilled.
		lowCost  = 20
		midCost  = 40
		highCost = 80
	)
	for name, c := range map[string]struct {
		facts    holdFacts
		regained int64 // how many of the hold's events no longer count
		want     holdChange
	}{
		"arrives": {
			facts: holdFacts{stage: holdOpen, events: estimate}, regained: refilled,
			want: holdChange{delta: 100},
		},
		"arrives again": {
			facts: holdFacts{stage: holdOpen, events: estimate, charged: estimate}, regained: refilled,
			want: holdChange{},
		},
		"arrives expired": {
			facts: holdFacts{stage: holdExpired, events: estimate}, regained: refilled,
			want: holdChange{},
		},
		"expires": {
			facts: holdFacts{stage: holdExpired, events: estimate, charged: estimate}, regained: refilled,
			want: holdChange{delta: -70}, // refilled - estimate
		},
		"expires refilled": {
			facts: holdFacts{stage: holdExpired, events: estimate, charged: estimate}, regained: all,
			want: holdChange{},
		},
		"expires in its window": {
			facts: holdFacts{stage: holdExpired, events: estimate, charged: estimate, fixedWindow: true},
			want:  holdChange{delta: -100}, // a window refills nothing
		},
		"expires after its window": {
			facts: holdFacts{stage: holdExpired, events: estimate, charged: estimate, fixedWindow: true}, regained: all,
			want: holdChange{writeOff: 100},
		},
		"expires only once": {
			facts: holdFacts{stage: holdExpired, events: estimate, charged: refilled, wasExpired: true},
			want:  holdChange{},
		},
		"settled": {
			facts: holdFacts{stage: holdSettled, events: midCost, charged: estimate}, regained: refilled,
			want: holdChange{delta: -60}, // midCost - estimate
		},
		"settled below the refill": {
			facts: holdFacts{stage: holdSettled, events: lowCost, charged: estimate}, regained: refilled,
			want: holdChange{delta: -70}, // refilled - estimate: refilled events do not come back twice
		},
		"just settled": {
			facts: holdFacts{stage: holdJustSettled, events: lowCost, charged: estimate}, regained: refilled,
			want: holdChange{delta: -80}, // lowCost - estimate: the writer has allowed for the refill
		},
		"settled low after expiry": {
			facts: holdFacts{stage: holdJustSettled, events: lowCost, charged: refilled, wasExpired: true},
			want:  holdChange{}, // the refund of the expiry is final
		},
		"settled high after expiry": {
			facts: holdFacts{stage: holdSettled, events: highCost, charged: refilled, wasExpired: true}, regained: refilled + 10,
			want: holdChange{delta: 50}, // highCost - refilled: the 10 that have refilled since do not matter
		},
	} {
		if got := dueChange(c.facts, func() int64 { return c.regained }); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
