package table

import (
	"math"
	"sync"
	"sync/atomic"
	"testing"
)

// refusedOften is a table with a key whose bucket of 10 an hour is empty at 0 and whose
// refusal is on a notice.
func refusedOften(t *testing.T) (tab *Table, l *Limit, hash uint64, s *shard) {
	tab = New(Config{Record: true, MaxKeys: 1000})
	l = define(t, tab, "x", def(10, hour, 10))
	hash = l.Hash("ann")
	s = tab.shard(hash)
	if !tab.Take(l, hash, 0, 10).OK {
		t.Fatal("the first take is refused")
	}
	for range 3 * patience {
		tab.Take(l, hash, 0, 1)
	}
	if s.mu.notice.Load()&1 == 0 {
		t.Fatal("no notice is up")
	}
	return tab, l, hash, s
}

// A key that is refused over and over is refused while somebody else has the lock, and all
// refusals count.
func TestRefusedWithoutTheLock(t *testing.T) {
	tab, l, hash, s := refusedOften(t)
	s.mu.Mutex.Lock()
	for _, n := range []int64{1, 2, 11, math.MaxInt64} {
		got := tab.Take(l, hash, hour/20, n)
		want := Result{RetryAfter: n*hour/10 - hour/20, ResetAfter: hour - hour/20}
		if n > 10 {
			want.RetryAfter = math.MaxInt64
		}
		if got != want {
			t.Errorf("%d events: got %+v, want %+v", n, got, want)
		}
	}
	s.mu.Mutex.Unlock()
	if _, denied := l.Counts(); denied != math.MaxInt64 {
		t.Errorf("%d refused, want as many as there are", denied)
	}
	if r := tab.Take(l, hash, hour/10, 1); !r.OK {
		t.Errorf("got %+v when an event is back", r)
	}
}

// Whoever waits for the lock takes the notice down. Broken once: TakeAll left it up where it had to wait.
func TestWaitTakesTheNoticeDown(t *testing.T) {
	_, _, _, s := refusedOften(t)
	s.queue()
	if s.mu.notice.Load()&1 == 0 {
		t.Error("queue has taken the notice down")
	}
	s.mu.Mutex.Unlock()
	s.wait()
	if s.mu.notice.Load()&1 != 0 {
		t.Error("the notice is up for one who may change the key")
	}
	s.mu.Unlock()
}

// Many refuse one key while others give it back: each event is admitted once.
func TestRefusalsBesideRefunds(t *testing.T) {
	tab, l, hash, _ := refusedOften(t)
	var given, got, refused atomic.Int64
	var takers, giver sync.WaitGroup
	stop := make(chan struct{})
	for range 3 {
		takers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if tab.Take(l, hash, 0, 1).OK {
					got.Add(1)
				} else {
					refused.Add(1)
				}
			}
		})
	}
	giver.Go(func() {
		for given.Load() < 2000 {
			given.Add(tab.Refund(l, hash, 0, 2, Row{}))
			tab.Peek(l, hash, 0, 1)
		}
		close(stop)
	})
	giver.Wait()
	takers.Wait()
	for tab.Take(l, hash, 0, 1).OK {
		got.Add(1)
	}
	if got.Load() != given.Load() {
		t.Errorf("%d were given back, and %d admitted", given.Load(), got.Load())
	}
	if allowed, denied := l.Counts(); allowed != 10+got.Load() || denied < refused.Load() {
		t.Errorf("counted %d and %d, of %d and %d", allowed, denied, 10+got.Load(), refused.Load())
	}
}

// noticed is a table with one key that has been refused so often that a notice of it is up.
func noticed(t *testing.T) (tab *Table, l *Limit, s *shard) {
	tab = New(Config{Record: true})
	l = define(t, tab, "x", def(1, second, 10))
	s = tab.shard(7)
	tab.Take(l, 7, 0, 10)
	for i := range 2 * patience {
		if up := s.mu.notice.Load()&1 != 0; up != (i > patience) {
			t.Fatalf("after %d refusals a notice is up: %v", i, up)
		}
		tab.Take(l, 7, 0, 1)
	}
	return tab, l, s
}

// takeDown has the next take decided under the lock.
func (s *shard) takeDown() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

// What a notice refuses is what the lock would refuse, to the nanosecond; whatever changes
// the key, or could, takes the notice down first; and what it refused is counted.
func TestNotice(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(tab *Table, l *Limit)
		now, n int64
		stays  bool
	}{
		{"nothing", func(*Table, *Limit) {}, 5, 1, true},
		{"more than is left", func(*Table, *Limit) {}, 3 * second, 4, true},
		{"more than the burst", func(*Table, *Limit) {}, 5, 11, true},
		{"the last nanosecond", func(*Table, *Limit) {}, second - 1, 1, true},
		{"time", func(*Table, *Limit) {}, second, 1, false},
		{"a charge", func(tab *Table, l *Limit) { charge(tab, l, 7, 1, 3, 0, 100*second) }, 5, 1, false},
		{"a charge of another key", func(tab *Table, l *Limit) { charge(tab, l, 8, 1, 3, 0, 100*second) }, 5, 1, false},
		{"a refund", func(tab *Table, l *Limit) { tab.Refund(l, 7, 1, 3, Row{}) }, 5, 1, false},
		{"a ban", func(tab *Table, l *Limit) { _ = tab.Ban(l, 7, 1, 99*second) }, 5, 1, false},
		{"a drain", func(tab *Table, l *Limit) { tab.Drain(false, noNews) }, 5, 1, false},
		{"a sweep", func(tab *Table, l *Limit) { tab.Sweep(1, len(tab.shards)) }, 5, 1, false},
		{"all of two", func(tab *Table, l *Limit) { tab.TakeAll([]Ask{{l, 7, 1}, {l, 8, 1}}, 1, make([]Result, 2)) }, 5, 1, false},
		{"another key", func(tab *Table, l *Limit) { tab.Take(l, 8, 1, 1) }, 5, 1, false},
	} {
		tab, l, s := noticed(t)
		if tab.shard(8) != s {
			t.Fatal("the keys lie in two shards")
		}
		c.change(tab, l)
		up := s.mu.notice.Load()
		got := tab.Take(l, 7, c.now, c.n)
		if stays := up&1 != 0 && s.mu.notice.Load() == up; stays != c.stays {
			t.Errorf("%s: the notice stays: %v", c.name, stays)
		}
		tab2, l2, s2 := noticed(t)
		c.change(tab2, l2)
		s2.takeDown()
		if want := tab2.Take(l2, 7, c.now, c.n); got != want {
			t.Errorf("%s: got %+v, by the lock %+v", c.name, got, want)
		}
		allowed, denied := l.Counts()
		if a, d := l2.Counts(); allowed != a || denied != d {
			t.Errorf("%s: counted %d and %d, by the lock %d and %d", c.name, allowed, denied, a, d)
		}
		check(t, tab)
	}
}

// A notice is of one limit and one definition: a key of the same hash under another limit,
// and the key itself once the limit has changed, are decided on by their own.
func TestNoticeIsOfOneDefinition(t *testing.T) {
	first, _, _ := noticed(t)
	other := define(t, first, "other", def(1, second, 10))
	if r := first.Take(other, 7, 0, 1); !r.OK {
		t.Errorf("another limit: got %+v", r)
	}
	tab, l, _ := noticed(t)
	define(t, tab, "x", def(10, second, 20))
	if r := tab.Take(l, 7, 0, 1); !r.OK {
		t.Errorf("a wider limit: got %+v", r)
	}
}

// A clock that went back is for the lock: it sets the key right, and the old notice is
// not believed again.
func TestNoticeOfAClockThatWentBack(t *testing.T) {
	const later = 1 << 60
	tab := New(Config{})
	l := define(t, tab, "x", def(1, second, 10))
	tab.Take(l, 7, later, 10)
	for range 2 * patience {
		tab.Take(l, 7, later, 1)
	}
	if tab.shard(7).mu.notice.Load()&1 == 0 {
		t.Fatal("no notice is up")
	}
	if r := tab.Take(l, 7, 0, 1); r.OK || r.RetryAfter != second {
		t.Errorf("got %+v, want a wait of a second", r)
	}
	if r := tab.Take(l, 7, second, 1); !r.OK {
		t.Errorf("a second later: got %+v", r)
	}
}

// Takers, charges and refunds beside each other: no take is admitted that the bucket did not
// have, and each refusal is counted once, with a lock or without.
func TestNoticesAtOnce(t *testing.T) {
	const takers, each = 4, 20_000
	tab := New(Config{Record: true})
	l := define(t, tab, "x", def(1, hour, 10))
	var all sync.WaitGroup
	var admitted [takers]int64
	for i := range takers {
		all.Go(func() {
			for j := range each {
				if tab.Take(l, 7, 0, 1).OK {
					admitted[i]++
				}
				if j%1000 == 999 {
					charge(tab, l, 7, 0, 1, 0, 100*hour)
					tab.Refund(l, 7, 0, 2, Row{})
				}
			}
		})
	}
	all.Wait()
	sum := int64(0)
	for _, n := range admitted {
		sum += n
	}
	allowed, denied := l.Counts()
	if allowed != sum || allowed+denied != takers*each {
		t.Errorf("counted %d allowed and %d denied of %d, of which %d were admitted", allowed, denied, takers*each, sum)
	}
	if sum < 10 || sum > 10+2*takers*each/1000 {
		t.Errorf("%d admitted", sum)
	}
	if l.refusals.Load().load() == 0 {
		t.Error("nothing was refused without the lock")
	}
}
