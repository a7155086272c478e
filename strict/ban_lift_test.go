package strict_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// attempts are the ways to ask for one event.
var attempts = map[string]func(*stint.Node, stint.Limit) bool{
	"Allow": func(n *stint.Node, l stint.Limit) bool { return n.Allow(key, l).OK },
	"Peek":  func(n *stint.Node, l stint.Limit) bool { return n.Limiter(l).PeekN(key, 1).OK },
	"Hold": func(n *stint.Node, l stint.Limit) bool {
		h, _ := n.Hold(bg, key, l, 1, time.Second)
		return h.OK
	},
	"TakeAll": func(n *stint.Node, l stint.Limit) bool {
		ok, _ := n.TakeAll(bg, []stint.Take{{Key: key, Limit: l}, {Key: key, Limit: stint.PerHour(99)}}, make([]stint.Decision, 2))
		return ok
	},
	"Wait": func(n *stint.Node, l stint.Limit) bool {
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		return n.Limiter(l).Wait(ctx, key, 1) == nil
	},
}

func (f *virtualFleet) ban(n *stint.Node, d time.Duration) {
	f.Helper()
	if err := n.Ban(bg, key, f.limit, d); err != nil {
		f.Fatal(err)
	}
}

func TestAnotherNodeEndsABanWithoutGossip(t *testing.T) {
	slots := stint.Concurrent(2)
	withFleet(t, []stint.Limit{stint.PerHour(100), stint.PerHour(100).WithNear(0.8), slots}, func(f *virtualFleet) {
		for name, attempt := range attempts {
			if f.limit.Algorithm == stint.Concurrency && name != "Hold" {
				continue
			}
			for _, shortened := range []bool{false, true} {
				f.lose()
				maker, other := f.standalone(), f.standalone()
				f.ban(maker, 24*time.Hour)
				if attempt(maker, f.limit) || attempt(other, f.limit) || len(maker.Bans()) != 1 {
					f.Errorf("%s: the ban is not enforced, or not listed: %v", name, maker.Bans())
				}
				if shortened {
					f.ban(other, 3*time.Second)
					if attempt(maker, f.limit) {
						f.Errorf("%s: allowed during the shorter ban", name)
					}
				} else if err := other.Unban(bg, key, f.limit); err != nil {
					f.Fatal(err)
				}
				time.Sleep(4 * time.Second)
				if !attempt(maker, f.limit) || !attempt(other, f.limit) || len(maker.Bans()) != 0 {
					f.Errorf("%s, shortened: %t: the ban has not ended: %v", name, shortened, maker.Bans())
				}
				maker.Close(bg)
				other.Close(bg)
			}
		}
	})
}

func TestShortenedBanKeepsItsKeyHidden(t *testing.T) {
	withFleet(t, []stint.Limit{stint.PerHour(100)}, func(f *virtualFleet) {
		maker, other := f.standalone(), f.standalone()
		if err := maker.Ban(callopt.HideKey(bg), key, f.limit, 24*time.Hour); err != nil {
			f.Fatal(err)
		}
		f.ban(other, time.Minute)
		maker.Allow(key, f.limit) // finds the shorter ban
		if bans := maker.Bans(); len(bans) != 1 || bans[0].For > time.Minute || !strings.HasPrefix(bans[0].Key, "sha256:") {
			f.Errorf("got %+v, want a digest that is banned for at most a minute", bans)
		}
	})
}

func TestBanOutlastsAnOutageWithoutGossip(t *testing.T) {
	withFleet(t, []stint.Limit{stint.PerHour(100)}, func(f *virtualFleet) {
		for _, stored := range []bool{true, false} {
			f.lose()
			n, redis := f.openUnreliable(stint.Config{})
			redis.down.Store(!stored)
			f.ban(n, time.Hour)
			for i := range 20 {
				redis.down.Store(i < 10)
				if d := n.Allow(key, f.limit); d.OK || !d.Banned {
					f.Errorf("stored: %t: got %+v after %d s", stored, d, i)
				}
				time.Sleep(time.Second)
			}
		}
	})
}

func TestBanOutlastsAnEmptyRestartWithoutGossip(t *testing.T) {
	redis, l := redistest.Start(t), stint.PerHour(100).WithMode(stint.Strict)
	store, err := strict.Open(redis.URL(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	n := openNode(t, stint.Config{Strict: store, StrictTimeout: 5 * time.Second})
	if err := n.Ban(bg, key, l, time.Hour); err != nil {
		t.Fatal(err)
	}
	time.Sleep(300 * time.Millisecond) // for the first check for lost data
	redis.Restart()
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for range 3 {
				if d := n.Allow(key, l); d.OK {
					t.Errorf("got %+v after the restart", d)
				}
			}
		})
	}
	callers.Wait()
	if err := n.Unban(bg, key, l); err != nil {
		t.Fatal(err)
	}
	if d := n.Allow(key, l); d.Remaining != 99 {
		t.Errorf("got %+v, want no usage from the denied requests", d)
	}
}
