package arrivals

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/table"
)

// Rule is the limit that takes are judged by: Events in each Per, with a Burst, which of
// windows and logs is Events.
type Rule struct {
	Events    int64
	Per       time.Duration
	Burst     int64
	Algorithm stint.Algorithm
	Calendar  stint.Calendar // of a fixed window
	Zone      *time.Location // of the calendar
	Anchor    int            // of a calendar month
}

// Bucket says whether Burst + rate·t is what the limit promises.
func (r Rule) Bucket() bool {
	return r.Algorithm == stint.TokenBucket || r.Algorithm == stint.LeakyBucket
}

// perNano is the rate in events a nanosecond.
func (r Rule) perNano() float64 { return float64(r.Events) / float64(r.Per) }

// defersSingles is [table.DefersSingles] for r.
func (r Rule) defersSingles() bool {
	refill := int64(r.Per)
	switch {
	case r.Calendar != stint.NoCalendar:
		refill = int64(24 * time.Hour) // or longer
	case r.Bucket():
		refill /= r.Events
	}
	return table.DefersSingles(r.Burst, refill)
}

// byKey sorts the answered takes by key and time and returns them cut by key.
func byKey(takes []Take) [][]Take {
	answered := make([]Take, 0, len(takes))
	for _, t := range takes {
		if t.Answered() {
			answered = append(answered, t)
		}
	}
	slices.SortStableFunc(answered, func(a, b Take) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.From, b.From))
	})
	var keys [][]Take
	for len(answered) > 0 {
		n := 1
		for n < len(answered) && answered[n].Key == answered[0].Key {
			n++
		}
		keys = append(keys, answered[:n:n])
		answered = answered[n:]
	}
	return keys
}

// RuleOf is the rule of a limit; one without a rate cannot be judged.
func RuleOf(l stint.Limit) (Rule, error) {
	if l.Algorithm == stint.Unmetered || l.Algorithm == stint.Concurrency || l.Events < 1 {
		return Rule{}, fmt.Errorf("limit %s: only a limit with a rate can be measured", l)
	}
	r := Rule{Events: l.Events, Per: l.Per, Burst: l.Burst, Algorithm: l.Algorithm, Calendar: l.Calendar, Anchor: l.Anchor}
	if r.Per == 0 {
		r.Per = time.Second
	}
	if r.Burst == 0 {
		r.Burst = r.Events
	}
	if r.Calendar != stint.NoCalendar {
		zone, err := time.LoadLocation(l.Zone)
		if err != nil {
			return Rule{}, fmt.Errorf("limit %s: %w", l, err)
		}
		r.Algorithm, r.Zone = stint.FixedWindow, zone
	}
	return r, nil
}
