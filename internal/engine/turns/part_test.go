package turns

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func partAfter(plentiful bool, events ...Event) *Part {
	p := new(Part)
	p.Observe(Decision{Plentiful: plentiful}, 1)
	for _, e := range events {
		p.Apply(e)
	}
	return p
}

func TestPartStates(t *testing.T) {
	type events = []Event
	for name, tc := range map[string]struct {
		events                       events
		want                         State
		inQueue, hasEvents, released bool
	}{
		"not reached yet":              {events{Withdraw}, New, false, false, false},
		"behind others":                {events{Join}, Queued, true, false, false},
		"its turn":                     {events{Join, GetTurn, GetTurn}, HasTurn, true, false, false},
		"taken":                        {events{Join, GetTurn, Book}, Booked, true, true, false},
		"inherited":                    {events{Join, Book}, Booked, true, true, false},
		"served":                       {events{Join, GetTurn, Book, Serve}, Done, false, false, false},
		"another key denies":           {events{Join, GetTurn, Book, Cancel}, HasTurn, true, false, false},
		"no turn at an earlier key":    {events{Join, Withdraw}, SentBack, false, false, false},
		"it loses its turn":            {events{Join, GetTurn, Withdraw, Join}, Queued, true, false, false},
		"and its events":               {events{Join, GetTurn, Book, Withdraw}, SentBack, false, false, false},
		"released":                     {events{Join, GetTurn, Release}, Released, false, false, true},
		"released with its events":     {events{Join, GetTurn, Book, Release}, Released, false, false, true},
		"a released turn is lost too":  {events{Join, GetTurn, Release, Withdraw}, SentBack, false, false, false},
		"also with its events":         {events{Join, GetTurn, Release, Book, Withdraw}, SentBack, false, false, false},
		"taken without a place":        {events{Join, GetTurn, Release, Book}, ReleasedBooked, false, true, true},
		"and given back":               {events{Join, GetTurn, Release, Book, Cancel}, Released, false, false, true},
		"or served":                    {events{Join, GetTurn, Release, Book, Serve}, Done, false, false, false},
		"the released events are gone": {events{Join, GetTurn, Release, Miss}, SentBack, false, false, false},
	} {
		p := partAfter(false, tc.events...)
		s := p.State()
		if s != tc.want || s.InQueue() != tc.inQueue || s.HasEvents() != tc.hasEvents || s.IsReleased() != tc.released {
			t.Errorf("%s: got state %d (%v, %v, %v), want %+v", name, s, s.InQueue(), s.HasEvents(), s.IsReleased(), tc)
		}

		// The root package relies on this to know what a part still has.
		for _, leave := range []Event{Withdraw, GiveUp} {
			if p.Apply(leave); p.State().InQueue() || p.State().HasEvents() {
				t.Errorf("%s: event %d leaves it in state %d", name, leave, p.State())
			}
		}
		if p := partAfter(false, append(tc.events, GiveUp)...); p.State() != Done {
			t.Errorf("%s: giving up leaves it in state %d", name, p.State())
		}
	}
}

func TestKeepingAPlace(t *testing.T) {
	first := []Event{Join, GetTurn}
	second := []Event{Join, GetTurn, Release, Miss, Join, GetTurn}
	third := append(second[:len(second):len(second)], second[2:]...)
	bucket := func(events int64, per time.Duration) Rate { return Rate{Events: events, Per: per, Bucket: true} }
	for name, tc := range map[string]struct {
		part       *Part
		joined     bool
		rate       Rate
		needsPlace bool
		patience   time.Duration
	}{
		"a scarce bucket":          {partAfter(false, first...), false, bucket(10, time.Minute), true, 6 * time.Second},
		"a scarce window":          {partAfter(false, first...), false, Rate{Events: 10, Per: time.Hour}, true, time.Hour},
		"a fast bucket":            {partAfter(false, first...), false, bucket(1000, time.Second), true, Lead},
		"a plentiful bucket":       {partAfter(true, first...), false, bucket(10, time.Minute), false, Recheck},
		"a plentiful minute":       {partAfter(true, first...), false, Rate{Events: 10, Per: time.Minute}, false, Recheck},
		"a plentiful quota":        {partAfter(true, first...), false, bucket(10, time.Hour), false, Lead},
		"its node is in line":      {partAfter(true, first...), true, bucket(10, time.Second), true, 100 * ms},
		"it has inherited events":  {partAfter(true, Join, Book), false, bucket(10, time.Second), true, 100 * ms},
		"after a miss":             {partAfter(true, second...), false, bucket(10, time.Second), true, 200 * ms},
		"after two":                {partAfter(false, third...), false, bucket(10, time.Second), true, 400 * ms},
		"sent back without a miss": {partAfter(true, Join, GetTurn, Withdraw, Join, GetTurn), false, bucket(10, time.Second), false, 100 * ms},
		"patience saturates":       {partAfter(false, third...), false, Rate{Events: 1, Per: Never / 2}, true, Never - 1},
	} {
		if needs, patience := tc.part.NeedsPlace(tc.joined), tc.part.Patience(tc.rate); needs != tc.needsPlace || patience != tc.patience {
			t.Errorf("%s: got %v and %v, want %v and %v", name, needs, patience, tc.needsPlace, tc.patience)
		}
	}
}

func TestOvertaken(t *testing.T) {
	refill := func(wait time.Duration) Decision { return Decision{Outcome: Refill, Wait: wait} }
	for name, tc := range map[string]struct {
		checks []Decision // 10 ms apart
		want   bool
	}{
		"the wait passes":         {[]Decision{refill(50 * ms), refill(40 * ms), refill(30 * ms)}, false},
		"a millisecond of jitter": {[]Decision{refill(50 * ms), refill(41 * ms)}, false},
		"the wait grows":          {[]Decision{refill(50 * ms), refill(50 * ms), {Outcome: Proceed}}, true},
		"a node ahead was served": {[]Decision{refill(50 * ms), {Outcome: Yield, Wait: 40 * ms}, refill(130 * ms)}, false},
	} {
		var p Part
		for i, d := range tc.checks {
			p.Observe(d, int64(time.Duration(i+1)*10*ms))
		}
		if p.Overtaken() != tc.want {
			t.Errorf("%s: got %v", name, p.Overtaken())
		}
	}
}
