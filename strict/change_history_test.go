package strict

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/storeapi"
)

// Times in µs. noon is 12:00 UTC.
const (
	usSecond = int64(1_000_000)
	usMinute = 60 * usSecond
	usHour   = 60 * usMinute
	noon     = 20_000*24*usHour + 12*usHour
)

func planOf(a stint.Algorithm, events int64, per time.Duration) *plan {
	return mustPlan(stint.Limit{Name: "api", Algorithm: a, Events: events, Per: per})
}

func mustPlan(l stint.Limit) *plan {
	p, err := newPlan(l)
	if err != nil {
		panic(err)
	}
	return p
}

var (
	fixedDay      = planOf(stint.FixedWindow, 100, 24*time.Hour)
	fixedHour     = planOf(stint.FixedWindow, 100, time.Hour)
	fixedMinute   = planOf(stint.FixedWindow, 100, time.Minute)
	slidingMinute = planOf(stint.SlidingWindow, 100, time.Minute)
	logMinute     = planOf(stint.SlidingLog, 100, time.Minute)
	bucketMinute  = planOf(stint.TokenBucket, 60, time.Minute)
	bucketHour    = planOf(stint.TokenBucket, 60, time.Hour)
)

// hourly returns a history whose definitions began an hour apart, the last at noon.
func hourly(plans ...*plan) (h history) {
	for i, p := range plans {
		h = append(h, definition{p, time.UnixMicro(noon - int64(len(plans)-1-i)*usHour)})
	}
	return h
}

// recordOf returns a record that p wrote at the given time, with 10 events unless it is a log.
func recordOf(p *plan, written int64) record {
	switch p.kind {
	case kindBucket:
		return record{kind: p.kind, rate: p.rate, full: span{micros: uint64(written) + p.rate.span(10).micros}}
	case kindLog:
		return record{kind: p.kind}
	}
	return record{kind: p.kind, bounds: p.boundsAt(written), cur: 10}
}

// storeAt returns a Store without Redis, whose clock reads *now.
func storeAt(now *int64) *Store {
	return &Store{now: func() time.Time { return time.UnixMicro(*now) }, opened: time.Now()}
}

// earlier returns a node's history whose last change was age ago, with the others an hour apart.
func earlier(age time.Duration, plans ...*plan) storeapi.History {
	return storeapi.History{Age: age, Earlier: func() (list []storeapi.Definition) {
		for i, p := range plans {
			list = append(list, storeapi.Definition{Spec: p.limit, Age: age + time.Duration(len(plans)-i)*time.Hour})
		}
		return list
	}}
}

func TestHistorySince(t *testing.T) {
	var fromRecord *plan // stands for a plan that is not in the history
	for _, tt := range []struct {
		name    string
		h       history
		writer  *plan
		written int64
		want    []*plan
	}{
		{"first", hourly(fixedDay, fixedMinute), fixedDay, noon - usHour, []*plan{fixedDay, fixedMinute}},
		{"written at the end of the first", hourly(fixedDay, fixedHour, fixedMinute), fixedDay, noon - usHour, []*plan{fixedDay, fixedHour, fixedMinute}},
		{"written after the first", hourly(fixedDay, fixedHour, fixedMinute), fixedHour, noon - usHour + 1, []*plan{fixedHour, fixedMinute}},
		{"last change dated late", hourly(fixedDay, fixedMinute), fixedMinute, noon - datingError + 1, []*plan{fixedMinute, fixedMinute}},
		{"earlier change dated late", hourly(fixedDay, fixedHour, fixedMinute), fixedHour, noon - usHour - datingError + 1, []*plan{fixedHour, fixedMinute}},
		{"repeated", hourly(fixedDay, fixedHour, fixedMinute), fixedHour, noon - usHour - datingError, []*plan{fixedHour, fixedHour, fixedMinute}},
		{"bucket dated late", hourly(bucketHour, bucketMinute), bucketMinute, noon - 1, []*plan{bucketMinute, bucketMinute}},
		{"repeated bucket", hourly(bucketHour, bucketMinute), bucketMinute, noon - usHour, []*plan{fromRecord, bucketMinute}},
		{"unlisted", hourly(fixedDay, fixedMinute), fixedHour, noon - usHour, []*plan{fromRecord, fixedMinute}},
		{"log without a period", hourly(fixedDay, fixedMinute), logMinute, noon - usHour, []*plan{fixedDay, fixedMinute}},
	} {
		r, before := recordOf(tt.writer, tt.written), slices.Clone(tt.h)
		got := tt.h.since(&r, tt.written, noon)
		same := slices.EqualFunc(got, tt.want, func(d definition, want *plan) bool {
			if want == fromRecord {
				return r.isUnder(d.plan) && d.plan != tt.writer
			}
			return d.plan == want
		})
		if !same || !slices.Equal(tt.h, before) {
			t.Errorf("%s: got %v, want the plans %p and the history unchanged", tt.name, got, tt.want)
		}
	}
	dated := record{kind: kindLog, per: usMinute}
	if got, _ := hourly(fixedDay, fixedMinute).writerOf(&dated, noon-usHour, noon); got != writerUnlisted {
		t.Errorf("a log with its period: got writer %d, want writerUnlisted", got)
	}
}

func TestEncodePast(t *testing.T) {
	const end = noon + 20*usSecond
	calendar := mustPlan(stint.PerDay(100).WithCalendar(stint.CalendarDay, "UTC"))
	onlyUntil := func(to int64) *plan {
		return (&record{kind: kindFixed, bounds: bounds{noon, to}}).plan(stint.Limit{}, noon)
	}
	for _, tt := range []struct {
		name               string
		p, next            *plan
		omitted            bool
		align, back, moves int64
	}{
		{name: "only the events of a window", p: fixedMinute, next: planOf(stint.FixedWindow, 5, time.Minute), omitted: true},
		{name: "only the events of a log", p: logMinute, next: planOf(stint.SlidingLog, 5, time.Minute), omitted: true},
		{name: "same bucket", p: bucketHour, next: bucketHour, omitted: true},
		{name: "bucket to leaky bucket", p: bucketHour, next: planOf(stint.LeakyBucket, 60, time.Hour)},
		{name: "bucket to bucket", p: bucketHour, next: bucketMinute},
		{name: "bucket to window", p: bucketHour, next: fixedHour, moves: 1},
		{name: "log to log", p: logMinute, next: planOf(stint.SlidingLog, 100, time.Hour), back: usMinute - 1},
		{name: "log to bucket", p: logMinute, next: bucketHour, back: usMinute - 1, moves: 1},
		{name: "other windows", p: fixedMinute, next: fixedHour, align: usMinute, moves: 1},
		{name: "fixed to sliding", p: fixedMinute, next: slidingMinute, align: usMinute},
		{name: "sliding, same windows", p: slidingMinute, next: fixedMinute, align: usMinute, back: usMinute},
		{name: "sliding, other windows", p: slidingMinute, next: fixedHour, align: usMinute, moves: 1},
		{name: "calendar", p: calendar, next: fixedHour, back: 12*usHour + 20*usSecond, moves: 1},
		{name: "record's window open", p: onlyUntil(end + 1), next: fixedHour, back: 20 * usSecond, moves: 1},
		{name: "record's window ended", p: onlyUntil(end), next: fixedHour, moves: 1},
	} {
		want := []byte{0}
		if !tt.omitted {
			want = doubles([]byte{1}, uint64(usHour), tt.p.rate.num, tt.p.rate.base, uint64(tt.align), uint64(tt.back), uint64(tt.moves))
		}
		// The change is at 11:00 by the local clock. The one at noon changes nothing.
		if got := hourly(tt.p, tt.next, tt.next).encodePast(usHour + end - noon); !bytes.Equal(got, want) {
			t.Errorf("%s: got %x, want %x", tt.name, got, want)
		}
	}
}

func TestDateChange(t *testing.T) {
	now := noon
	s := storeAt(&now)
	check := func(name string, req *request, state changeState, age int64, definitions int) {
		t.Helper()
		s.refresh(req)
		c := req.change
		if c.state != state || c.age != age || len(c.history) != definitions || (c.past != nil) != (c.happened() && req.needsAside()) {
			t.Errorf("%s: got %+v, want state %d, age %d and %d definitions", name, c, state, age, definitions)
		}
	}
	s.ObserveLimit(fixedDay.limit)
	s.ObserveLimit(fixedDay.limit)
	check("one definition", &request{plan: fixedDay}, noChange, 0, 0)
	s.ObserveLimit(fixedHour.limit)
	now += 5
	req := &request{plan: fixedHour, verb: verbHold}
	check("observed", req, allChanges, 5, 2)
	s.ObserveLimit(fixedMinute.limit)
	check("replaced before a retry", req, noChange, 0, 0)
	check("expiry", &request{plan: fixedMinute, verb: verbExpire}, noChange, 0, 0)

	req = &request{plan: fixedMinute, nodeHistory: earlier(time.Second, fixedDay, fixedHour, fixedDay)}
	check("from the node", req, lastChangeOnly, usSecond, 1)
	now += 7
	req.retry.declareAside = true
	check("retry with holds", req, allChanges, usSecond+7, 4)
	if got := req.change.history.ageAtLastChange(0); got != 3*usHour {
		t.Errorf("the first definition is %d µs older than the last, want 3 hours", got)
	}
	req.retry.conversion.history = hourly(fixedHour, fixedMinute)
	s.refresh(req)
	if got := req.change.past[0]; got != 1 {
		t.Errorf("got %d earlier definitions, want the conversion's one", got)
	}
	blocked := planOf(stint.FixedWindow, 0, time.Hour)
	check("blocked before", &request{plan: fixedMinute, verb: verbHold, nodeHistory: earlier(0, blocked)}, allChanges, 0, 2)
	many := earlier(0, slices.Repeat([]*plan{fixedDay}, maxHistory)...)
	check("too many", &request{plan: fixedMinute, verb: verbHold, nodeHistory: many}, allChanges, 0, maxHistory)
}
