package strict_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A banJudge is a store that denies every take and hold. A peek at the key "ann" gets confirmation.
type banJudge struct {
	nodetest.Store
	confirmation stint.StoreAnswer
	peekErr      error
	bans         int
}

var exhaustedAnswer = stint.StoreAnswer{RetryAfter: time.Minute, ResetAfter: time.Minute}

func (s *banJudge) Decide(_ context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	switch ask := asks[0]; {
	case ask.Verb != stint.StorePeek:
		into[0] = exhaustedAnswer
	case ask.Key == "ann" && ask.Limit.Name == "api":
		into[0] = s.confirmation
		return s.peekErr
	default: // such as the flag that exempts a key after an Unban
		into[0] = exhaustedAnswer
	}
	return nil
}

func (s *banJudge) Ban(context.Context, stint.Limit, string, time.Duration) error {
	s.bans++
	return nil
}

// Renew makes the store support concurrency limits.
func (s *banJudge) Renew(context.Context, stint.HoldID, time.Duration) error { return nil }

func TestWhichDenialsOfAStoreBan(t *testing.T) {
	rate := stint.PerMinute(5).WithName("api").WithMode(stint.Strict).WithBan(time.Hour)
	slots := stint.Concurrent(5).WithName("api").WithMode(stint.Strict).WithBan(time.Hour)
	take := func(l *stint.Limiter) stint.Decision { return l.Allow("ann") }
	hold := func(l *stint.Limiter) stint.Decision {
		h, _ := l.Hold(bg, "ann", 1, time.Minute)
		return h.Decision
	}
	remembered := func(l *stint.Limiter) stint.Decision {
		l.Take(callopt.NoBan(bg), "ann", 1)
		return l.Allow("ann")
	}
	room := stint.StoreAnswer{OK: true, Remaining: 5}
	openHolds := stint.StoreAnswer{RetryAfter: time.Minute, Provisional: true}

	for _, tc := range []struct {
		name         string
		limit        stint.Limit
		deny         func(*stint.Limiter) stint.Decision
		confirmation stint.StoreAnswer
		peekErr      error
		wantBanned   bool
		wantNewBans  int
	}{
		{"confirmed", rate, take, exhaustedAnswer, nil, true, 1},
		{"confirmed under FailClosed", rate.WithOnFailure(stint.FailClosed), take, exhaustedAnswer, nil, true, 1},
		{"the store has failed since", rate, take, stint.StoreAnswer{}, errors.New("down"), true, 1},
		{"another node has banned the key since", rate, take, stint.StoreAnswer{Banned: true, RetryAfter: time.Hour}, nil, true, 0},
		{"the bucket has refilled since", rate, take, room, nil, true, 1},
		{"holds may have been released since", rate, hold, room, nil, false, 0},
		{"holds are open", rate, hold, openHolds, nil, false, 0},
		{"holds are open, but no refund could help", rate, take, stint.StoreAnswer{RetryAfter: stint.Never, Provisional: true}, nil, true, 1},
		{"slots are held", slots, hold, openHolds, nil, true, 1},
		{"remembered and confirmed", rate.WithNear(0.5), remembered, exhaustedAnswer, nil, true, 1},
		{"remembered, but outdated", rate.WithNear(0.5), remembered, room, nil, false, 0},
		{"remembered, and the store has failed", rate.WithNear(0.5), remembered, stint.StoreAnswer{}, errors.New("down"), false, 0},
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			store := &banJudge{confirmation: tc.confirmation, peekErr: tc.peekErr}
			d := tc.deny(r.Open(stint.Config{Strict: store, MaxKeys: nodetest.MaxKeys}).Limiter(tc.limit))
			if d.OK || d.Banned != tc.wantBanned || store.bans != tc.wantNewBans {
				r.Errorf("%s: got %+v and %d new bans, want Banned %t and %d", tc.name, d, store.bans, tc.wantBanned, tc.wantNewBans)
			}
		})
	}
}

func TestGossipingNodesKeepAnAutomaticBanInAnOutage(t *testing.T) {
	withStore(t, 2, func(r *strictRig) {
		l := stint.PerHour(1).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailOpen).WithBan(time.Hour)
		r.nodes[1].Limiter(l)
		nodetest.CountAllowed(r.nodes[0], "ann", l, 2)
		r.Sync()
		r.failStore(stint.CauseRefused)
		for _, n := range r.nodes {
			if d := n.Allow("ann", l); !d.Banned {
				r.Errorf("%s: got %+v, want the ban", n.Name(), d)
			}
		}
	})
}

func TestStoreBansKeysThatTheNodeHasNoRoomFor(t *testing.T) {
	const maxKeys, room = 400, 400 / 8
	nodetest.Run(t, func(r *nodetest.Rig) {
		store := new(banJudge)
		cfg := r.Config(0)
		cfg.Strict, cfg.MaxKeys = store, maxKeys
		node := r.Open(cfg)
		l := stint.PerMinute(5).WithName("api").WithMode(stint.Strict).WithBan(time.Hour)
		for i := range room + 5 {
			if d := node.Allow(strconv.Itoa(i), l); !d.Banned || store.bans != i+1 {
				r.Fatalf("key %d: got %+v, and the store has %d bans", i, d, store.bans)
			}
		}

		// A full node stops trying for a second, so it does not notice the room at once.
		if err := node.Unban(bg, "0", l); err != nil {
			r.Fatal(err)
		}
		if node.Allow("early", l); node.Banned("early", l) {
			r.Error("the node has tried to record a ban within a second of being full")
		}
		time.Sleep(time.Second)
		if node.Allow("late", l); !node.Banned("late", l) {
			r.Error("the node has not recorded a ban after a second")
		}
	})
}

func TestEachFloodOfBansWarnsOnce(t *testing.T) {
	const maxKeys, room = 400, 400 / 8
	nodetest.Run(t, func(r *nodetest.Rig) {
		var log strings.Builder
		node := r.Open(stint.Config{MaxKeys: maxKeys, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		l := stint.PerHour(1).WithName("api").WithMode(stint.Local).WithBan(time.Hour)
		for i := range room {
			nodetest.CountAllowed(node, strconv.Itoa(i), l, 2)
		}
		for _, step := range []struct {
			pause    time.Duration
			warnings int
		}{{0, 1}, {2 * time.Second, 1}, {time.Minute, 1}, {62 * time.Second, 2}} {
			time.Sleep(step.pause)
			nodetest.CountAllowed(node, "ann", l, 2)
			if got := strings.Count(log.String(), "too many automatic bans"); got != step.warnings {
				r.Errorf("after a pause of %v: %d warnings, want %d", step.pause, got, step.warnings)
			}
		}
	})
}
