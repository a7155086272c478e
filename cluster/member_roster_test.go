package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// atSecond returns the time s seconds after the start of a test.
func atSecond(s float64) time.Time {
	return time.Unix(1e9, 0).Add(time.Duration(s * float64(time.Second)))
}

// The times at which processes started. Only their order matters.
const (
	startedFirst = 1
	selfStarted  = 5 // the node that owns the roster
	startedEarly = 10
	startedLate  = 20
	startedLast  = 999
)

// newRosterOfA returns the roster of node a, incarnation 1, at address A.
func newRosterOfA() *roster {
	return newRoster(Member{Name: "a", Addr: "A", Incarnation: 1, Self: true}, selfStarted)
}

// newSighting returns memberlist's report of a live member.
func newSighting(name string, incarnation, start uint64, addr string) sighting {
	return sighting{meta{incarnation: incarnation, start: start, name: name}, addr}
}

// The roster turns memberlist's reports into events. Of the live incarnations at one address, only the one
// that started last is up, and a member that has left never returns. "b/2@B" is node b, incarnation 2, at
// address B.
func TestRoster(t *testing.T) {
	type step struct {
		do   func(r *roster, now time.Time) []Event
		want string // the events that the step causes
	}
	seen := func(s sighting, want string) step {
		return step{func(r *roster, now time.Time) []Event { return r.seen(s, now) }, want}
	}
	lost := func(id uint64, want string) step {
		return step{func(r *roster, now time.Time) []Event { return r.lost(id, now) }, want}
	}
	leave := func(id uint64, want string) step {
		return step{func(r *roster, now time.Time) []Event { return r.leave(id, now) }, want}
	}

	for _, tt := range []struct {
		name  string
		steps []step
		want  string // members at the end
	}{
		{"dies and returns", []step{
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
			seen(newSighting("b", 2, startedEarly, "B"), ""),
			lost(2, "member down b/2@B dead"),
			lost(2, ""),
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
		}, "b/2 alive"},
		{"leaves for good", []step{
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
			leave(2, "member down b/2@B left"),
			seen(newSighting("b", 2, startedEarly, "B"), ""),
			lost(2, ""),
		}, "b/2 left"},
		{"moves", []step{
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
			seen(newSighting("b", 2, startedEarly, "C"), "member up b/2@C alive"),
		}, "b/2 alive"},
		{"restarts at its address", []step{
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
			seen(newSighting("b", 3, startedLate, "B"), "member down b/2@B dead, member up b/3@B alive"),
			lost(2, ""),
		}, "b/2 dead, b/3 alive"},
		{"an old incarnation is reported late", []step{
			seen(newSighting("b", 3, startedLate, "B"), "member up b/3@B alive"),
			seen(newSighting("b", 2, startedEarly, "B"), ""),
			lost(2, ""),
		}, "b/2 dead, b/3 alive"},
		{"restarts with its clock set back", []step{
			seen(newSighting("b", 2, startedLate, "B"), "member up b/2@B alive"),
			seen(newSighting("b", 3, startedEarly, "B"), ""),
			lost(2, "member down b/2@B dead, member up b/3@B alive"),
		}, "b/2 dead, b/3 alive"},
		{"restarts under another name", []step{
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
			seen(newSighting("x", 3, startedLate, "B"), "member down b/2@B dead, member up x/3@B alive"),
		}, "b/2 dead, x/3 alive"},
		{"restarts at the same millisecond", []step{
			seen(newSighting("b", 3, startedEarly, "B"), "member up b/3@B alive"),
			seen(newSighting("b", 2, startedEarly, "B"), ""),
		}, "b/2 dead, b/3 alive"},
		{"two of one name", []step{
			seen(newSighting("b", 2, startedEarly, "B"), "member up b/2@B alive"),
			seen(newSighting("b", 3, startedLate, "C"), "member up b/3@C alive"),
		}, "b/2 alive, b/3 alive"},
		{"this node's earlier incarnation", []step{
			seen(newSighting("a", 9, startedLast, "A"), ""),
			seen(newSighting("a", 1, startedFirst, "A"), ""),
		}, "a/9 dead"},
		{"an unknown member", []step{lost(7, ""), leave(7, "")}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRosterOfA()
			for i, s := range tt.steps {
				var got []string
				for _, e := range s.do(r, atSecond(float64(i))) {
					got = append(got, fmt.Sprintf("%v %s/%d@%s %v", e.Kind, e.Member.Name, e.Member.Incarnation, e.Member.Addr, e.Member.State))
				}
				if g := strings.Join(got, ", "); g != s.want {
					t.Errorf("step %d: got %q, want %q", i, g, s.want)
				}
			}
			if got := describePeers(r); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// describePeers lists the members other than this node, as in "b/2 dead, b/3 alive".
func describePeers(r *roster) string {
	var got []string
	for _, m := range r.members() {
		if !m.Self {
			got = append(got, fmt.Sprintf("%s/%d %v", m.Name, m.Incarnation, m.State))
		}
	}
	return strings.Join(got, ", ")
}

// A sweep forgets a member that is down, here b/2, if it left over a minute ago, has been dead for too long,
// or has been replaced at its address or under its name. It keeps the newest maxLost dead members.
func TestSweep(t *testing.T) {
	const forgetAfter = 24 * time.Hour
	for _, tt := range []struct {
		name   string
		others []sighting // live members
		left   bool       // b left gracefully
		after  float64    // seconds
		want   string
	}{
		{name: "dead", left: false, after: 3600, want: "b/2 dead"},
		{name: "dead for too long", left: false, after: 24*3600 + 100, want: ""},
		{name: "left a moment ago", left: true, after: 59, want: "b/2 left"},
		{name: "left", left: true, after: 61, want: ""},
		{name: "address taken", others: []sighting{newSighting("x", 3, startedFirst, "B")}, left: false, after: 1, want: "x/3 alive"},
		{name: "name taken", others: []sighting{newSighting("b", 3, startedLate, "C")}, left: false, after: 1, want: "b/3 alive"},
		{name: "name used by an older member", others: []sighting{newSighting("b", 3, startedFirst, "C")}, left: false, after: 1, want: "b/2 dead, b/3 alive"},
		{name: "an unrelated member", others: []sighting{newSighting("x", 3, startedFirst, "C")}, left: false, after: 1, want: "b/2 dead, x/3 alive"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRosterOfA()
			r.seen(newSighting("b", 2, startedEarly, "B"), atSecond(0))
			if tt.left {
				r.leave(2, atSecond(0))
			}
			r.lost(2, atSecond(0))
			for _, s := range tt.others {
				r.seen(s, atSecond(0))
			}

			r.sweep(atSecond(tt.after), forgetAfter)
			if got := describePeers(r); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}

	t.Run("this node's name", func(t *testing.T) {
		r := newRosterOfA()
		const older, younger = 2, 3 // incarnations that started before and after this node
		r.seen(newSighting("a", older, startedFirst, "B"), atSecond(0))
		r.seen(newSighting("a", younger, startedLate, "C"), atSecond(0))
		r.lost(older, atSecond(0))
		r.lost(younger, atSecond(0))

		r.sweep(atSecond(1), forgetAfter)
		if got, want := describePeers(r), "a/3 dead"; got != want {
			t.Errorf("got %q, want %q: this node replaces only the older member", got, want)
		}
	})

	t.Run("too many dead members", func(t *testing.T) {
		r := newRosterOfA()
		for i := range uint64(maxLost + 10) {
			r.seen(newSighting(fmt.Sprint(i), 2+i, startedEarly, fmt.Sprint("addr", i)), atSecond(0))
			r.lost(2+i, atSecond(float64(i)))
		}

		r.sweep(atSecond(1000), forgetAfter)
		const oldest, newest = 2, 2 + maxLost + 9 // incarnations
		if len(r.records) != maxLost || r.records[oldest] != nil || r.records[newest] == nil {
			t.Errorf("got %d records, with %v for the oldest member, want only the newest %d", len(r.records), r.records[oldest], maxLost)
		}
	})
}

// Members that share a name with each other or with this node are reported once, after they have been alive
// for clashAfter (5 s).
func TestDuplicateNamesAreReportedOnce(t *testing.T) {
	r := newRosterOfA()
	clashesAt := func(s float64) (got []uint64) {
		for _, m := range r.clashes(atSecond(s)) {
			got = append(got, m.Incarnation)
		}
		return got
	}
	r.seen(newSighting("b", 2, startedEarly, "B"), atSecond(0))
	r.seen(newSighting("b", 3, startedLate, "C"), atSecond(0))
	r.seen(newSighting("a", 4, startedLate, "D"), atSecond(3))

	for _, tt := range []struct {
		at   float64  // seconds
		want []uint64 // incarnations
	}{{1, nil}, {6, []uint64{2, 3}}, {7, nil}, {9, []uint64{4}}, {100, nil}} {
		if got := clashesAt(tt.at); !slices.Equal(got, tt.want) {
			t.Errorf("after %v s: got %v, want %v", tt.at, got, tt.want)
		}
	}
}
