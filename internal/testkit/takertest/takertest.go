// Package takertest is one suite for all that decide on takes: in memory, with peers, in a
// strict store. They are asked the same and must answer the same.
//
// It runs in a bubble of testing/synctest, whose clock stands still, and against real
// servers, where time passes between two calls. So a duration is held against the time that
// has passed since it began (exactly, in a bubble), periods are long where counts are
// compared, and short where a wait is to be waited out.
package takertest

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// A Taker is what is tested: the verbs of a node, which a store has too.
type Taker interface {
	stint.Taker
	TakeAll(ctx context.Context, takes []stint.Take, into []stint.Decision) (bool, error)
	Peek(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error)
	// Reserve also returns what cancels the reservation.
	Reserve(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, func(), error)
	Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (stint.Decision, stint.HoldID, error)
	Settle(ctx context.Context, id stint.HoldID, actual int64) error
	Return(ctx context.Context, key string, l stint.Limit, n int64) (int64, error)
	Reset(ctx context.Context, key string, l stint.Limit) (int64, error)
	Ban(ctx context.Context, key string, l stint.Limit, d time.Duration) error
	Unban(ctx context.Context, key string, l stint.Limit) error
	// SetLimit puts another definition in force under the limit's name.
	SetLimit(l stint.Limit) error
}

// A Rig is some Takers that hold each limit together. They are asked in turn.
type Rig struct {
	*testing.T
	Takers []Taker
	Mode   stint.Mode // of every limit
	// Sync returns when each Taker knows what any was asked before.
	Sync func()
	// Spread is Sync after what a node tells the others though a store has it too: bans, holds
	// and how they ended. Sync if nil.
	Spread func()
	// Grain is to what the Takers' durations are rounded up.
	Grain time.Duration
	// Runs is how many runs the laws are given, 12 if zero.
	Runs int
	// Bare says that no node checks what is asked: nothing invalid is.
	Bare bool

	turn   int
	banned bool // a node may know that a key is, and then asks no store
}

// A Factory runs one case with a new Rig, in a bubble or not.
type Factory func(t *testing.T, body func(*Rig))

var bg = context.Background()

// cases are run for each algorithm that counts.
var cases = []struct {
	name string
	body func(*Rig, stint.Limit)
}{
	{"more than ever", moreThanEver},
	{"answers", answers},
	{"hammering", hammering},
	{"retry", retryAfterIsTrue},
	{"huge", huge},
	{"names", names},
	{"keys", keys},
	{"all or none", allOrNone},
	{"all of many", allOfMany},
	{"duplicates", duplicates},
	{"cancel", cancel},
	{"ahead", ahead},
	{"hold", hold},
	{"hold expires", holdExpires},
	{"give back", giveBack},
	{"ban", ban},
	{"ban ends", banEnds},
	{"redefined", redefined},
	{"at once", atOnce},
	{"wait", wait},
	{"laws", laws},
}

// others are run once.
var others = []struct {
	name string
	body func(*Rig)
}{
	{"table", table},
	{"never rises", neverRises},
	{"calendar", calendar},
	{"fractions", fractions},
	{"queue", queue},
	{"alternating", alternating},
	{"no limit", noLimit},
	{"faults", faults},
}

// Algorithms is every algorithm that counts.
var Algorithms = []stint.Algorithm{
	stint.TokenBucket, stint.LeakyBucket, stint.FixedWindow, stint.SlidingWindow, stint.SlidingLog,
}

// Run runs every case with a Rig of its own, for some algorithms or for all.
func Run(t *testing.T, f Factory, algorithms ...stint.Algorithm) {
	if len(algorithms) == 0 {
		algorithms = Algorithms
	}
	for _, a := range algorithms {
		t.Run(a.String(), func(t *testing.T) {
			for _, c := range cases {
				t.Run(c.name, func(t *testing.T) {
					f(t, func(r *Rig) { c.body(r, r.limit(a)) })
				})
			}
		})
	}
	for _, c := range others {
		t.Run(c.name, func(t *testing.T) { f(t, c.body) })
	}
}

// limit is 100 an hour or so, called api.
func (r *Rig) limit(a stint.Algorithm) stint.Limit {
	l := stint.Limit{Name: "api", Events: 100, Per: calmPeriod(time.Now()), Algorithm: a, Mode: r.Mode}
	return l
}

// calmPeriod is a period close to an hour of which no window ends soon, so that a case is
// not cut in two.
func calmPeriod(now time.Time) time.Duration {
	per := time.Hour
	for untilNext(now, per) < 10*time.Minute {
		per += time.Minute
	}
	return per
}

// untilNext is how long the window lasts that runs now, windows being cut from the epoch.
func untilNext(now time.Time, per time.Duration) time.Duration {
	return per - time.Duration(now.UnixNano()%int64(per))
}

// key is one that no other case uses.
func (r *Rig) key() string { return r.Name() }

// next is whose turn it is.
func (r *Rig) next() Taker {
	r.turn++
	return r.Takers[r.turn%len(r.Takers)]
}

// exact reports whether nothing is ever on its way between the Takers.
func (r *Rig) exact() bool { return r.Mode != stint.Shared || len(r.Takers) == 1 }

// take asks whose turn it is, and tells the others.
func (r *Rig) take(key string, l stint.Limit, n int64) stint.Decision {
	r.Helper()
	d, err := r.next().Take(bg, key, l, n)
	if err != nil {
		r.Fatal(err)
	}
	r.sane(d, l, n)
	r.Sync()
	return d
}

// peek asks whose turn it is.
func (r *Rig) peek(key string, l stint.Limit, n int64) stint.Decision {
	r.Helper()
	d, err := r.next().Peek(bg, key, l, n)
	if err != nil {
		r.Fatal(err)
	}
	r.sane(d, l, n)
	return d
}

// sane checks what holds of every decision.
func (r *Rig) sane(d stint.Decision, l stint.Limit, n int64) {
	r.Helper()
	most := max(l.Burst, l.Events)
	sources := map[stint.Mode]stint.Source{
		stint.Shared: stint.SourceShared, stint.Local: stint.SourceLocal, stint.Strict: stint.SourceStrict,
	}
	switch {
	case d.Remaining < 0 || d.Remaining > most && l.Algorithm != stint.Unmetered:
		r.Errorf("%d of %s: %d remain of %d", n, l, d.Remaining, most)
	case d.OK && d.RetryAfter != 0, !d.OK && d.RetryAfter <= 0: // case 17
		r.Errorf("%d of %s: OK is %v, RetryAfter %v", n, l, d.OK, d.RetryAfter)
	case d.ResetAfter < 0 || d.Delay < 0:
		r.Errorf("%d of %s: got %+v", n, l, d)
	case d.Limit != l.Name:
		r.Errorf("got a decision of limit %q, want %q", d.Limit, l.Name)
	case d.Source != sources[l.Mode] && !(r.banned && !d.OK && l.Mode == stint.Strict):
		r.Errorf("%d of %s: decided by %s", n, l, d.Source)
	}
}

// remain checks that each Taker sees so much left of a key.
func (r *Rig) remain(want int64, key string, l stint.Limit) {
	r.Helper()
	for i, taker := range r.Takers {
		d, err := taker.Peek(bg, key, l, 1)
		if err != nil {
			r.Fatal(err)
		}
		r.sane(d, l, 1)
		if d.Remaining != want {
			r.Errorf("%s: taker %d sees %d remain, want %d", l.Algorithm, i, d.Remaining, want)
		}
	}
}

// about checks a duration that was want when it began, at or after since.
func (r *Rig) about(what string, got, want time.Duration, since time.Time) {
	r.Helper()
	if least := want - time.Since(since); got < least || got > want+r.Grain {
		r.Errorf("%s: got %v, want %v to %v", what, got, least, want)
	}
}

// pause lets time pass.
func (r *Rig) pause(d time.Duration) { <-time.After(d) }

// spread is Spread, or Sync.
func (r *Rig) spread() {
	if r.Spread != nil {
		r.Spread()
	} else {
		r.Sync()
	}
}

// must ends the case on an error.
func (r *Rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}
