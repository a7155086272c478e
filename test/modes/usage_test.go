package modes_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

func TestEveryNodeReportsUsage(t *testing.T) {
	testkit.Long(t)
	for _, v := range []variant{
		{name: "shared", options: "mode=shared", setUp: cluster},
		{name: "owner", options: "mode=owner", setUp: cluster},
		{name: "strict", options: "mode=strict", setUp: gossiping},
		{name: "strict near", options: "mode=strict near=0.95", setUp: gossiping},
		{name: "strict without gossip", options: "mode=strict", setUp: apart},
		{name: "strict leases", options: "mode=strict near=0.95", setUp: apart},
	} {
		t.Run(v.name, func(t *testing.T) {
			var e environment
			if strings.HasPrefix(v.name, "strict") {
				e.redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				e.Rig = r
				nodes := v.setUp(&e)
				for i, rate := range rates {
					if rate = strings.Replace(rate, "100", "1000", 1); !strings.Contains(rate, "concurrency") || !strings.Contains(v.options, "near") {
						checkUsage(r, nodes, newSubject(r, fmt.Sprint("limit", i), rate+" "+v.options, nodes...).limiter)
					}
				}
			})
		})
	}
}

func checkUsage(r *nodetest.Rig, nodes []*stint.Node, first *stint.Limiter) {
	ctx, l := context.Background(), first.Limit()
	want := stint.Usage{Quota: 1000}
	if year, month, day := time.Now().UTC().Date(); l.Calendar != 0 {
		want.PeriodEnd = time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)
	} else if l.Algorithm == stint.FixedWindow {
		want.PeriodEnd = time.Date(year, month, day+1, 0, 0, 0, 0, time.UTC)
	}
	expect := func(when string, err error) {
		if err != nil {
			r.Fatalf("%v, %s: %v", l, when, err)
		}
		time.Sleep(300 * time.Millisecond)
		for i, n := range nodes {
			if got, err := n.Usage(ctx, "acme", l); got != want || err != nil {
				r.Errorf("%v, %s, node %d: %+v, %v; want %+v", l, when, i, got, err, want)
			}
		}
	}
	expect("unused", nil)
	var err error
	if l.Algorithm == stint.Concurrency {
		_, err = first.Hold(ctx, "acme", 900, time.Hour)
		want.Used = 900
	} else {
		first.AllowN("acme", 900)
		_, err = nodes[1].Charge(ctx, "acme", l, 600)
		want.Used = 1500
	}
	expect("used", err)
	expect("banned", first.Ban(ctx, "acme", time.Hour))
	for _, o := range []struct {
		rate  string
		quota int64
	}{{strings.Replace(strings.Fields(l.String())[0], "1000", "5000", 1), 5000}, {"blocked", 0}, {"unlimited", math.MaxInt64}} {
		rate, err := l.ParseOverride(o.rate)
		for _, n := range nodes { // some do not gossip
			err = errors.Join(err, n.SetOverride(ctx, "acme", l, rate, time.Time{}))
		}
		want.Quota = o.quota
		expect(o.rate, err)
	}
}

func TestUsageOmitsOwnLeases(t *testing.T) {
	e := environment{redis: redistest.Start(t).VirtualClient()}
	nodetest.Run(t, func(r *nodetest.Rig) {
		e.Rig = r
		l := newSubject(r, "api", "10000/month calendar=month mode=strict near=0.9", aloneWithStore(&e)...).limiter
		for range 100 {
			l.Allow("acme")
		}
		time.Sleep(100 * time.Millisecond) // for a renewal
		if u, err := l.Usage(context.Background(), "acme"); u.Used != 100 || err != nil {
			r.Errorf("got %+v, %v; want 100 used", u, err)
		}
	})
}

func TestUsageNeedsTheStore(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l := newSubject(r, "api", "10/day mode=strict on_failure=open", withFailingStore(&environment{Rig: r})...).limiter
		if u, err := l.Usage(context.Background(), "acme"); !errors.As(err, new(*stint.StoreError)) {
			r.Errorf("got %+v, %v; want a StoreError", u, err)
		}
	})
}

// plainStore is a Store that ignores WantUsed.
type plainStore struct{ *strict.Store }

func (s plainStore) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	for i := range asks {
		asks[i].WantUsed = false
	}
	return s.Store.Decide(ctx, asks, into)
}

func TestUsageFromPlainStore(t *testing.T) {
	redis := redistest.Start(t).VirtualClient()
	nodetest.Run(t, func(r *nodetest.Rig) {
		store, err := strict.New(redis, nil)
		if err != nil {
			r.Fatal(err)
		}
		cfg := stint.Config{Strict: plainStore{store}, MaxKeys: nodetest.MaxKeys}
		l := newSubject(r, "api", "1000/day mode=strict", r.Open(cfg)).limiter
		for _, want := range []stint.Usage{{Used: 750, Quota: 1000}, {Used: 1500, Quota: 1000, Estimated: true}} {
			_, chargeErr := l.Charge(context.Background(), "acme", 750)
			if got, err := l.Usage(context.Background(), "acme"); got != want || err != nil || chargeErr != nil {
				r.Errorf("got %+v, %v, %v; want %+v", got, err, chargeErr, want)
			}
		}
	})
}
