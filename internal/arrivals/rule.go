package arrivals

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/table"
)

// Rule is the limit against which takes are evaluated: Events per Per, with a Burst. For windows and
// logs, Burst equals Events.
type Rule struct {
	Events    int64
	Per       time.Duration
	Burst     int64
	Algorithm stint.Algorithm
	Calendar  stint.Calendar // of a fixed window
	Zone      *time.Location // of the calendar
	Anchor    int            // of a calendar month
}

// Bucket reports whether the limit is a bucket, which allows Burst + rate·t events in time t.
func (r Rule) Bucket() bool {
	return r.Algorithm == stint.TokenBucket || r.Algorithm == stint.LeakyBucket
}

// perNano returns the rate in events per nanosecond.
func (r Rule) perNano() float64 { return float64(r.Events) / float64(r.Per) }

// defersSingles is [table.DefersSingles] for r.
func (r Rule) defersSingles() bool {
	switch {
	case r.Calendar != stint.NoCalendar:
		return false // a day or longer
	case r.Bucket():
		b := bucket.New(r.Events, int64(r.Per), r.Burst)
		return (&table.Def{Kind: table.Bucket, Bucket: b}).DefersSingles()
	}
	return table.DefersSingles(r.Burst, int64(r.Per), int64(r.Per))
}

// byKey returns the answered takes, grouped by key and sorted by time.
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

// RuleOf returns the rule for a limit, or an error if the limit has no rate.
func RuleOf(l stint.Limit) (Rule, error) {
	if l.Algorithm == stint.Unmetered || l.Algorithm == stint.Concurrency || l.Events < 1 {
		return Rule{}, fmt.Errorf("limit %s: only a limit with a rate can be measured", l)
	}
	r := Rule{Events: l.Events, Per: l.Per, Burst: l.Burst, Algorithm: l.Algorithm, Calendar: l.Calendar, Anchor: l.Anchor}
	r.Per = cmp.Or(r.Per, time.Second)
	r.Burst = cmp.Or(r.Burst, r.Events)
	if r.Calendar != stint.NoCalendar {
		zone, err := time.LoadLocation(l.Zone)
		if err != nil {
			return Rule{}, fmt.Errorf("limit %s: %w", l, err)
		}
		r.Algorithm, r.Zone = stint.FixedWindow, zone
	}
	return r, nil
}
