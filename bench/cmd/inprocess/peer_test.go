package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// Of 150 events of a key a hundred are admitted, and another key has a hundred of its own.
func TestEveryPeerLimits(t *testing.T) {
	for _, p := range Peers {
		if p.Waits {
			continue
		}
		t.Run(p.Name, func(t *testing.T) {
			l := open(t, p, Limit{Events: 100, Keys: 10})
			for _, key := range []string{"ann", "bob"} {
				want := 100
				if p.Bare && key != "ann" {
					want = 0
				}
				if got := admit(l, key, 150); got != want {
					t.Errorf("%s: got %d of 150 admitted, want %d", key, got, want)
				}
			}
		})
	}
}

func open(t testing.TB, p Peer, limit Limit) Limiter {
	t.Helper()
	l, err := p.Open(limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeLimiter(l) })
	return l
}

func admit(l Limiter, key string, times int) (admitted int) {
	for range times {
		if l.Allow(key) {
			admitted++
		}
	}
	return admitted
}

// Those that wait let takes through at their rate.
func TestWaitingPeersWait(t *testing.T) {
	for _, p := range Peers {
		if !p.Waits {
			continue
		}
		testkit.Bubble(t, func(t *testing.T) {
			l, start := open(t, p, Limit{Events: 100}), time.Now()
			if got := admit(l, "ann", 151); got != 151 {
				t.Errorf("%s: got %d of 151 admitted", p.Name, got)
			}
			if took := time.Since(start); took != 1500*time.Millisecond {
				t.Errorf("%s: 151 takes at 100/s took %v, want 1.5 s", p.Name, took)
			}
		})
	}
}

// Takes of several keys in one call are admitted while each key has something left.
func TestTogether(t *testing.T) {
	for _, p := range Peers {
		l, ok := open(t, p, Limit{Events: 100, Keys: 200}).(Together)
		if !ok {
			continue
		}
		admitted := 0
		for i := range 150 {
			if l.AllowThree(&[3]string{"all", fmt.Sprint("some", i%2), fmt.Sprint("own", i)}) {
				admitted++
			}
		}
		if admitted != 100 {
			t.Errorf("%s: got %d of 150 admitted, want 100", p.Name, admitted)
		}
	}
}
