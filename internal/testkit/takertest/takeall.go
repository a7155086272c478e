package takertest

import (
	"fmt"

	"github.com/stint-go/stint"
)

// takeAll calls TakeAll on the next Taker, checks the decisions and syncs.
func (r *Rig) takeAll(takes []stint.Take) (bool, []stint.Decision) {
	r.Helper()
	into := make([]stint.Decision, len(takes))
	ok, err := r.next().TakeAll(bg, takes, into)
	if err != nil {
		r.Fatal(err)
	}
	all := true
	for i, d := range into {
		r.checkInvariants(d, takes[i].Limit, takes[i].N)
		all = all && d.OK
	}
	if ok != all {
		r.Errorf("TakeAll returned %v, inconsistent with its decisions %+v", ok, into)
	}
	r.Sync()
	return ok, into
}

// allOrNone checks that denying the second take leaves the first unconsumed, with one key and
// with two.
func allOrNone(r *Rig, l stint.Limit) {
	total := l.WithName("total")
	total.Events = 50
	for _, key := range []string{r.key(), ""} {
		user := r.key() + key
		all := "all of " + user
		takes := []stint.Take{{Limit: l, Key: user, N: 3}, {Limit: total, Key: all, N: 2}}
		if key == "" { // one key under two limits
			takes[1].Key = user
		}
		r.take(takes[1].Key, total, 49)
		ok, got := r.takeAll(takes)
		if ok || !got[0].OK || got[0].Remaining != 100 || got[1].OK || got[1].Remaining != 1 || got[1].Limit != "total" {
			r.Errorf("got %v, %+v, want the second denied", ok, got)
		}
		r.checkRemaining(100, user, l)
		r.checkRemaining(1, takes[1].Key, total)
		takes[1].N = 1
		if ok, got := r.takeAll(takes); !ok || got[0].Remaining != 97 || got[1].Remaining != 0 {
			r.Errorf("got %v, %+v, want both allowed", ok, got)
		}
		r.checkRemaining(97, user, l)
		r.checkRemaining(0, takes[1].Key, total)
	}
}

// takeAllManyKeys checks that TakeAll is atomic across many keys.
func takeAllManyKeys(r *Rig, l stint.Limit) {
	var takes []stint.Take
	for i := range 12 {
		takes = append(takes, stint.Take{Limit: l, Key: fmt.Sprint(r.key(), i), N: int64(i) + 40})
	}
	if ok, got := r.takeAll(takes); !ok {
		r.Fatalf("got %+v", got)
	}
	ok, got := r.takeAll(takes) // only the last take, of 51 events, does not fit twice
	if ok || !got[0].OK || !got[10].OK || got[11].OK {
		r.Errorf("second TakeAll: got %v, %+v, want only the last take denied", ok, got)
	}
	for i, t := range takes {
		r.checkRemaining(60-int64(i), t.Key, l)
	}
}

// duplicates checks that takes of the same key and limit add up.
func duplicates(r *Rig, l stint.Limit) {
	of := func(events ...int64) (takes []stint.Take) {
		for _, n := range events {
			takes = append(takes, stint.Take{Limit: l, Key: r.key(), N: n})
		}
		return takes
	}
	if ok, got := r.takeAll(of(40, 50, 20)); ok || !got[0].OK || !got[1].OK || got[2].OK {
		r.Errorf("got %v, %+v taking 40+50+20 from 100", ok, got)
	}
	r.checkRemaining(100, r.key(), l)
	ok, got := r.takeAll(of(40, 50, 0)) // 0 means 1
	if !ok || got[0].Remaining != 60 || got[1].Remaining != 10 || got[2].Remaining != 9 {
		r.Errorf("got %v, %+v taking 40+50+1 from 100", ok, got)
	}
	r.checkRemaining(9, r.key(), l)
}
