package replica

import (
	"testing"

	"github.com/stint-go/stint/bucket"
)

func TestDueChange(t *testing.T) {
	for name, c := range map[string]struct {
		facts    holdFacts
		regained int64
		want     holdChange
	}{
		"arrives":                   {holdFacts{stage: holdOpen, events: 100}, 30, holdChange{delta: 100}},
		"arrives again":             {holdFacts{stage: holdOpen, events: 100, charged: 100}, 30, holdChange{}},
		"arrives expired":           {holdFacts{stage: holdExpired, events: 100}, 30, holdChange{}},
		"expires":                   {holdFacts{stage: holdExpired, events: 100, charged: 100}, 30, holdChange{delta: -70}},
		"expires refilled":          {holdFacts{stage: holdExpired, events: 100, charged: 100}, bucket.Never, holdChange{}},
		"expires in its window":     {holdFacts{stage: holdExpired, events: 100, charged: 100, fixedWindow: true}, 0, holdChange{delta: -100}},
		"expires after its window":  {holdFacts{stage: holdExpired, events: 100, charged: 100, fixedWindow: true}, bucket.Never, holdChange{writeOff: 100}},
		"expires only once":         {holdFacts{stage: holdExpired, events: 100, charged: 30, wasExpired: true}, 0, holdChange{}},
		"settled":                   {holdFacts{stage: holdSettled, events: 40, charged: 100}, 30, holdChange{delta: -60}},
		"settled below the refill":  {holdFacts{stage: holdSettled, events: 20, charged: 100}, 30, holdChange{delta: -70}},
		"just settled":              {holdFacts{stage: holdJustSettled, events: 20, charged: 100}, 30, holdChange{delta: -80}},
		"settled low after expiry":  {holdFacts{stage: holdJustSettled, events: 20, charged: 30, wasExpired: true}, 0, holdChange{}},
		"settled high after expiry": {holdFacts{stage: holdSettled, events: 80, charged: 30, wasExpired: true}, 40, holdChange{delta: 50}},
	} {
		if got := dueChange(c.facts, func() int64 { return c.regained }); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
