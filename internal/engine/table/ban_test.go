package table

import (
	"errors"
	"testing"

	"github.com/stint-go/stint/bucket"
)

// A banned key is denied by every operation until the ban expires, and those denials consume
// nothing.
func TestBan(t *testing.T) {
	for name, d := range allAlgorithms(10, 10*second) {
		for _, present := range []bool{false, true} {
			tab := New(Config{Record: keepDeltas})
			l := define(t, tab, name, d)
			if present {
				tab.Take(l, testKey, 0, 1)
			}
			if err := tab.Ban(l, testKey, 0, 5*second); err != nil {
				t.Fatal(err)
			}
			left := int64(10)
			if present {
				left = 9
			}
			wantDenied := func(what string, r Result, retry int64) {
				t.Helper()
				if r.OK || r.Remaining != 0 || r.RetryAfter != retry || r.ResetAfter < 1 {
					t.Errorf("%s: %s: got %+v, want a denial with RetryAfter %d", name, what, r, retry)
				}
			}
			wantDenied("take", tab.Take(l, testKey, second, 1), 4*second)
			wantDenied("take of 0", tab.Take(l, testKey, second, 0), 4*second)
			wantDenied("hold", tab.Hold(l, testKey, second, 1), 4*second)
			wantDenied("too many", tab.Take(l, testKey, second, 11), bucket.Never)
			if _, ok := tab.Borrow(l, testKey, second, 1); ok {
				t.Errorf("%s: Borrow succeeded, want a denial", name)
			}
			into := make([]Result, 2)
			if tab.TakeAll([]Ask{{Limit: l, Hash: 8, N: 1}, {Limit: l, Hash: 7, N: 1}}, second, into) {
				t.Errorf("%s: TakeAll was allowed, want a denial", name)
			}
			wantDenied("TakeAll", into[1], 4*second)
			if got := tab.Peek(l, 8, second, 0); !into[0].OK || got.Remaining != 10 {
				t.Errorf("%s: the other key: %+v, then %+v, want OK, then 10 remaining", name, into[0], got)
			}
			wantDenied("peek", tab.Peek(l, testKey, 5*second-1, 1), 1)
			if got := tab.Take(l, testKey, 5*second, 1); !got.OK || d.Kind != Bucket && got.Remaining != left-1 {
				t.Errorf("%s: after the ban: got %+v, want %d left", name, got, left-1)
			}
			if got := tab.Stats().Bans; got != 0 {
				t.Errorf("%s: %d bans, want none", name, got)
			}
			if i := tab.shards[0].find(testKey, l.index); tab.shards[0].entries[i].flags&banned != 0 {
				t.Errorf("%s: the entry still has the banned flag, want it cleared", name)
			}
			checkInvariants(t, tab)
		}
	}
}

// A new ban replaces the key's ban under that limit only. A ban that has already ended lifts it.
func TestUnban(t *testing.T) {
	tab := New(Config{})
	l, other := define(t, tab, "x", tokenBucket(1, second, 10)), define(t, tab, "y", tokenBucket(1, second, 10))
	tab.Ban(l, testKey, 0, hour)
	tab.Ban(l, testKey, 0, 2*hour) // replaces the first
	if got := tab.Take(l, testKey, 0, 1).RetryAfter; got != 2*hour {
		t.Errorf("wait for %d, want two hours", got)
	}
	if got := tab.Take(other, testKey, 0, 1); !got.OK {
		t.Errorf("the same hash of another limit: got %+v, want OK", got)
	}
	tab.Ban(other, testKey, 0, 0) // was not banned
	tab.Ban(l, 8, 0, 0)
	tab.Ban(l, testKey, hour, hour)
	if got := tab.Take(l, testKey, hour, 1); !got.OK || tab.Stats().Bans != 0 {
		t.Errorf("lifted: %+v, %d bans, want OK and no bans", got, tab.Stats().Bans)
	}
	checkInvariants(t, tab)
}

// A table holds MaxKeys/4 bans, and at least one. Under a paused limit, a key without an override
// cannot be banned.
func TestBansAreBounded(t *testing.T) {
	for maxKeys, want := range map[int]int{1: 1, 4: 1, 40: 10} {
		tab := New(Config{MaxKeys: maxKeys})
		l := define(t, tab, "x", tokenBucket(1, second, 10))
		for i := range want {
			if err := tab.Ban(l, keyHash(i), 0, hour); err != nil {
				t.Fatal(err)
			}
		}
		if err := tab.Ban(l, keyHash(want), 0, hour); !errors.Is(err, ErrTooManyBans) {
			t.Errorf("a ban too many: got %v, want ErrTooManyBans", err)
		}
		if err := tab.Ban(l, keyHash(0), 0, 2*hour); err != nil {
			t.Errorf("a longer ban: got %v, want no error", err)
		}
		tab.Sweep(3*hour, 1, nil)
		if err := tab.Ban(l, keyHash(want), 3*hour, 4*hour); err != nil || tab.Stats().Bans != 1 {
			t.Errorf("after a sweep: %v, %d bans, want no error and 1 ban", err, tab.Stats().Bans)
		}
		checkInvariants(t, tab)
	}
	tab := New(Config{})
	for name, k := range map[string]Kind{"a": Unlimited, "b": Blocked} {
		if err := tab.Ban(define(t, tab, name, Def{Kind: k}), testKey, 0, hour); !errors.Is(err, ErrNoKeys) {
			t.Errorf("%v: got %v, want ErrNoKeys", k, err)
		}
	}
}

// A ban applies even if the key's entry is removed, the table is full, or the limit is defined
// later.
func TestBanNeedsNoEntry(t *testing.T) {
	tab := New(Config{MaxKeys: 14})
	l := learn(t, tab, ID("x"), Def{})
	tab.Ban(l, 1000, 0, hour)
	define(t, tab, "x", tokenBucket(1, second, 10))
	tab.Take(l, 1001, 0, 1)
	tab.Ban(l, 1001, 0, hour)
	tab.Sweep(minute, 1, nil)
	if got := tab.Stats(); got.Keys != 0 || got.Bans != 2 {
		t.Errorf("got %+v, want no keys and two bans", got)
	}
	for hash := range uint64(14) { // fills the table with exhausted keys
		tab.Take(l, hash, minute, 10)
	}
	for _, d := range []Def{tokenBucket(1, second, 10), fixed(10, second), slidingLog(10, second)} {
		define(t, tab, "x", d)
		for hash := uint64(1000); hash < 1002; hash++ {
			if got := tab.Take(l, hash, minute, 1); got.OK || got.RetryAfter != 59*minute {
				t.Errorf("%v: got %+v, want to wait for 59 minutes", d.Kind, got)
			}
		}
	}
	if got := tab.Stats().Overflowed; got != 0 {
		t.Errorf("%d takes went to the overflow entry, want none", got)
	}
	tab.Charge(l, 1000, 2*minute, Row{N: 3, Start: 2 * minute}, 0) // a ban does not stop remote deltas
	if got := tab.Peek(l, 1000, hour, 0); !got.OK {
		t.Errorf("after the ban: got %+v, want OK", got)
	}
	tab.Sweep(2*hour, 1, nil)
	checkInvariants(t, tab)
}

func TestBanAppliesToAnEntryCreatedLater(t *testing.T) {
	for name, d := range allAlgorithms(10, 10*second) {
		tab := New(Config{})
		l := define(t, tab, name, d)
		tab.Ban(l, testKey, 0, minute)
		tab.Charge(l, testKey, second, Row{N: 3, Start: second}, 0)
		if got := tab.Take(l, testKey, second, 1); got.OK || got.RetryAfter != 59*second {
			t.Errorf("%s: got %+v, want to wait for 59 s", name, got)
		}
		tab.Ban(l, testKey, second, 0)
		if got := tab.Take(l, testKey, second, 1); !got.OK || got.Remaining != 6 {
			t.Errorf("%s, lifted: got %+v, want 6 left", name, got)
		}
		checkInvariants(t, tab)
	}
}
