package cluster_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// TopDenied counts denials from every operation, but not allowed takes, peeks or invalid
// calls.
func TestTopDenied(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		n := r.Standalone()
		if got := n.TopDenied(10); len(got) != 0 {
			r.Fatalf("new node: got %v, want none", got)
		}
		lim := n.Limiter(l)
		lim.AllowN("ann", 100)
		n.AllowN("bob", l, 100)
		free, blocked := stint.Unlimited().WithName("free"), stint.PerSecond(0).WithName("shut")
		n.Allow("ann", free)
		n.Peek("ann", l)
		lim.AllowN("ann", 0)
		lim.AllowN("ann", -1)
		if got := n.TopDenied(10); len(got) != 0 {
			r.Errorf("before any denial: got %v, want none", got)
		}
		lim.Allow("ann")
		n.AllowN("ann", l, 2)
		lim.Take(bg, "ann", 3)
		lim.Reserve(bg, "ann", 4)
		lim.Hold(bg, "ann", 5, time.Minute)
		n.TakeAll(bg, []stint.Take{{Limit: l, Key: "cid"}, {Limit: l, Key: "bob", N: 6}, {Limit: blocked, Key: "cid", N: 2}}, make([]stint.Decision, 3))
		n.Allow("", blocked)
		want := []stint.DeniedKey{{Limit: l.Name, Key: "ann", Events: 15}, {Limit: l.Name, Key: "bob", Events: 6}, {Limit: "shut", Key: "cid", Events: 2}, {Limit: "shut", Key: "", Events: 1}}
		got := n.TopDenied(10)
		for i := range got {
			got[i].Within = 0
		}
		if !slices.Equal(got, want) {
			r.Errorf("got %v, want %v", got, want)
		}
		if got := n.TopDenied(2); len(got) != 2 || n.TopDenied(0) != nil || n.TopDenied(-1) != nil {
			r.Errorf("TopDenied(2) = %v, TopDenied(0) = %v", got, n.TopDenied(0))
		}
	})
}

func TestTopDeniedIsOfTheLastMinutes(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n, blocked := r.Standalone(), stint.PerSecond(0).WithName("shut")
		n.Allow("ann", blocked)
		for _, tt := range []struct {
			wait, within time.Duration
			events       int64
		}{{0, 0, 1}, {59 * time.Second, 59 * time.Second, 1}, {60 * time.Second, 119 * time.Second, 1}, {time.Second, 60 * time.Second, 0}} {
			time.Sleep(tt.wait)
			top := n.TopDenied(1)
			if tt.events == 0 && len(top) > 0 || tt.events > 0 && (len(top) != 1 || top[0].Within != tt.within || top[0].Events != tt.events) {
				r.Errorf("after %v: %v, want %d within %v", tt.wait, top, tt.events, tt.within)
			}
		}
	})
}

// TopDenied keeps only a copy of a key's first 128 bytes.
func TestTopDeniedKeepsNoKey(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n, blocked := r.Standalone(), stint.PerSecond(0).WithName("shut")
		key := []byte(strings.Repeat("k", 10_000))
		n.Allow(string(key), blocked)
		if got := n.TopDenied(1); len(got) != 1 || got[0].Key != string(key[:128]) {
			r.Errorf("got %v, want 128 bytes", got)
		}
	})
}

// Among a million concurrently denied keys, TopDenied finds the top ten within the reported
// error.
func TestTopDeniedOfAMillionKeys(t *testing.T) {
	testkit.Long(t)
	n, err := stint.Open(stint.Config{MaxKeys: nodetest.MaxKeys})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(context.Background())
	blocked := n.Limiter(stint.PerSecond(0).WithName("shut"))
	const workers, fresh, worst = 4, 250_000, 10
	heavy := func(i int) int { return 4000 + 400*i } // per worker: at least 1.6 % of its distinct keys
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			key := []byte("key:????????")
			for i := range fresh {
				binary.LittleEndian.PutUint64(key[4:], uint64(w*fresh+i)<<8|0x80)
				blocked.Allow(string(key))
				for h := range worst {
					if k := heavy(h); i*k/fresh != (i+1)*k/fresh {
						blocked.Allow(fmt.Sprint("worst:", h))
					}
				}
			}
		})
	}
	wg.Wait()
	all, want := n.Stats().Limits[0].Denied, int64(workers*fresh)
	for h := range worst {
		want += int64(workers * heavy(h))
	}
	if all != want {
		t.Errorf("%d denied, want %d", all, want)
	}
	// The clock chooses the sample, and Error is three standard deviations. So a count is outside it in
	// up to 3 of 1,000 cases, but practically never two of ten, or one by twice as much.
	outside := 0
	for i, k := range n.TopDenied(worst) {
		var h int
		if _, err := fmt.Sscanf(k.Key, "worst:%d", &h); err != nil {
			t.Errorf("number %d is %q: %d ± %d", i+1, k.Key, k.Events, k.Error)
			continue
		}
		truth := int64(workers * heavy(h))
		off := max(k.Events-truth, truth-k.Events)
		if off > k.Error {
			outside++
		}
		if off > 2*k.Error || off > k.Error && outside > 1 {
			t.Errorf("%s: got %d ± %d, want %d", k.Key, k.Events, k.Error, truth)
		}
		if k.Limit != "shut" {
			t.Errorf("%s: got limit %q", k.Key, k.Limit)
		}
	}
	if got := len(n.TopDenied(math.MaxInt)); got > 1024 {
		t.Errorf("%d keys named, want 1,024 at most", got)
	}
}

// LimitStats.Left counts allowed takes by remaining capacity, for every algorithm and
// operation.
func TestStatsLeft(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		n := r.Standalone()
		for range 99 {
			n.Allow("ann", l)
		}
		if res, err := n.Reserve(bg, "ann", l, 1); err != nil || !res.OK {
			r.Fatal(res, err)
		}
		n.Allow("ann", l)                                                                                      // denied
		n.TakeAll(bg, []stint.Take{{Limit: l, Key: "dan"}, {Limit: l, Key: "ann"}}, make([]stint.Decision, 2)) // denied, although dan has capacity
		n.Peek("bob", l)
		n.AllowN("bob", l, 0)
		n.TakeAll(bg, []stint.Take{{Limit: l, Key: "bob", N: 50}, {Limit: l, Key: "cid"}}, make([]stint.Decision, 2))
		if err := n.Wait(bg, "cid", l, 9); err != nil {
			r.Fatal(err)
		}
		n.Allow("x", stint.Unlimited().WithName("x"))
		want := []int64{1, 5, 5, 15, 26, 25, 16, 10}
		for _, s := range n.Stats().Limits {
			if s.Name == "x" {
				want = make([]int64, len(want))
			}
			if !slices.Equal(s.Left, want) {
				r.Errorf("%s: got %v, want %v", s.Name, s.Left, want)
			}
		}
		if got := len(stint.LeftBounds()); got != len(want) {
			r.Errorf("got %d bounds, want %d", got, len(want))
		}
	})
}

// The sampled histogram sums to about the number of takes, regardless of their event count.
func TestStatsLeftOfASample(t *testing.T) {
	n, err := stint.Open(stint.Config{MaxKeys: nodetest.MaxKeys})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(context.Background())
	lim := n.Limiter(nodetest.HighLimit)
	const takes = 300_000
	for range takes {
		lim.AllowN("ann", 20)
	}
	sum := int64(0)
	for _, left := range n.Stats().Limits[0].Left {
		sum += left
	}
	if math.Abs(float64(sum)/takes-1) > 0.2 {
		t.Errorf("estimated %d takes, want about %d", sum, takes)
	}
}
