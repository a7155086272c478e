package owner_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// openWithTimeout opens a cluster with the given StrictTimeout, and collects its warnings.
func openWithTimeout(r *nodetest.Rig, size int, timeout time.Duration) ([]*stint.Node, *sharedLog) {
	log := new(sharedLog)
	for i := range size {
		cfg := r.Config(i)
		cfg.StrictTimeout = timeout
		cfg.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		r.Open(cfg)
	}
	r.AwaitCluster(r.Nodes...)
	return r.Nodes, log
}

// throttle lets each node receive for only 20 ms of every 100, one after another, for the duration d.
func throttle(r *nodetest.Rig, d time.Duration) {
	const period, running, step = 100 * time.Millisecond, 20 * time.Millisecond, 5 * time.Millisecond
	for elapsed := time.Duration(0); elapsed < d; elapsed += step {
		for to := range r.Nodes {
			delay := time.Millisecond
			if phase := (elapsed + time.Duration(to)*30*time.Millisecond) % period; phase >= running {
				delay = period - phase
			}
			for from := range r.Nodes {
				r.Net.SetFaultsBetween(nodetest.IP(from), nodetest.IP(to), memnet.Faults{Delay: delay})
			}
		}
		time.Sleep(step)
	}
}

func TestThrottledNodesAreExact(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, log := openWithTimeout(r, 3, 0)
		define(r, nodes, login)
		bursts := testkit.Size(30, 300, 3000)
		var wg sync.WaitGroup
		wg.Go(func() { throttle(r, time.Duration(bursts)*110*time.Millisecond) })
		for i := range bursts {
			time.Sleep(107 * time.Millisecond)
			wg.Go(func() {
				if got := burst(r, nodes, fmt.Sprint(i), logins()[i%len(logins())], 6); got != exact {
					r.Errorf("burst %d: got %+v, want %+v", i, got, exact)
				}
			})
		}
		wg.Wait()
		if n := log.logged("owner"); n > 0 {
			r.Errorf("%d warnings about owners", n)
		}
	})
}

// Each user logs in once, and takes one event of another limit. Node 1 owns some of the keys and
// forwards others.
func TestStallChargesNothingExtra(t *testing.T) {
	testkit.Long(t)
	stalls := map[string]func(r *nodetest.Rig, d time.Duration){
		"frozen": func(r *nodetest.Rig, d time.Duration) {
			r.Net.Split(nodetest.IP(1))
			time.Sleep(d)
			r.Net.Heal()
		},
		"late responses": func(r *nodetest.Rig, d time.Duration) {
			r.Net.SetFaultsBetween(nodetest.IP(1), nodetest.IP(0), memnet.Faults{Delay: d})
			time.Sleep(5 * time.Millisecond) // later bytes wait behind these
			r.Net.SetFaultsBetween(nodetest.IP(1), nodetest.IP(0), memnet.Faults{Delay: time.Millisecond})
			time.Sleep(d)
		},
	}
	lengths := []time.Duration{400 * time.Millisecond, 6 * time.Second, time.Second, 2800 * time.Millisecond, time.Minute, 5 * time.Minute}
	for name, stall := range stalls {
		for _, length := range lengths[:testkit.Size(2, 5, 6)] {
			for _, timeout := range []time.Duration{0, 50 * time.Millisecond} {
				t.Run(fmt.Sprint(name, " for ", length, " with timeout ", timeout), func(t *testing.T) {
					nodetest.Run(t, func(r *nodetest.Rig) { checkStall(r, timeout, length, stall) })
				})
			}
		}
	}
}

func checkStall(r *nodetest.Rig, timeout, length time.Duration, stall func(*nodetest.Rig, time.Duration)) {
	const users = 180
	nodes, _ := openWithTimeout(r, 3, timeout)
	limitOf := func(user int) stint.Limit {
		return stint.PerDay(5).WithMode(stint.Owner).WithAlgorithm(nodetest.Algorithms[user%len(nodetest.Algorithms)])
	}
	for i := range nodetest.Algorithms {
		define(r, nodes, limitOf(i))
	}
	var wg sync.WaitGroup
	for i := range users {
		n := nodes[i%len(nodes)]
		wg.Go(func() { n.Allow(fmt.Sprint("take ", i), limitOf(i)) })
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(r.Context(), time.Second)
			defer cancel()
			h, err := n.Hold(ctx, fmt.Sprint("login ", i), limitOf(i), 1, 10*time.Minute)
			if err != nil || !h.OK {
				r.Errorf("login %d: got %+v, %v", i, h, err)
				return
			}
			if err := h.Release(ctx); err != nil && ctx.Err() == nil {
				r.Errorf("release %d: %v", i, err)
			}
		})
		if i == users/3 { // requests are now at every stage
			wg.Go(func() { stall(r, length) })
		}
		if i < users/2 {
			time.Sleep(70 * time.Microsecond)
		} else {
			time.Sleep(2 * length / users)
		}
	}
	wg.Wait()
	r.AwaitCluster(nodes...)
	time.Sleep(2 * time.Second)
	for i := range users {
		r.CheckRemaining(5, fmt.Sprint("login ", i), limitOf(i), nodes[0])
		r.CheckRemaining(4, fmt.Sprint("take ", i), limitOf(i), nodes[0])
	}
}

func TestDefaultWaitForFrozenOwner(t *testing.T) {
	for patience, want := range map[time.Duration]time.Duration{
		time.Hour: 500 * time.Millisecond, 200 * time.Millisecond: 150 * time.Millisecond, 60 * time.Millisecond: 50 * time.Millisecond,
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes := r.Cluster(2)
			key := ownedKeys(r, nodes[1], 1)[0]
			define(r, nodes, login)
			r.Net.Split(nodetest.IP(1))
			ctx, cancel := context.WithTimeout(r.Context(), patience)
			defer cancel()
			var wg sync.WaitGroup
			for _, name := range []string{"Take", "Hold", "TakeAll"} {
				wg.Go(func() {
					start := time.Now()
					if err := consumers[name](ctx, nodes[0].Limiter(login), nodes[0], key); err != nil || time.Since(start) != want {
						r.Errorf("%s with %v: got %v after %v, want the fallback after %v", name, patience, err, time.Since(start), want)
					}
				})
			}
			wg.Wait()
		})
	}
}

func TestWarningsAboutOwners(t *testing.T) {
	for name, tt := range map[string]struct {
		event             func(r *nodetest.Rig)
		slow, unreachable int
	}{
		"throttled": {event: func(r *nodetest.Rig) { throttle(r, 3*time.Second) }, slow: 1},
		"leaves":    {event: func(r *nodetest.Rig) { r.Nodes[1].Close(r.Context()) }},
		"crashes":   {event: func(r *nodetest.Rig) { r.Kill(1, r.Nodes[1]) }, unreachable: 1},
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes, log := openWithTimeout(r, 2, 20*time.Millisecond)
			define(r, nodes, login)
			var wg sync.WaitGroup
			wg.Go(func() { tt.event(r) })
			for i := range 150 {
				wg.Go(func() { nodes[0].Allow(fmt.Sprint(i), login) })
				time.Sleep(20 * time.Millisecond)
			}
			wg.Wait()
			slow, unreachable, named := log.logged("owner slow"), log.logged("owner unreachable"), log.logged(`policies" peer=n1`)
			if slow != tt.slow || unreachable != tt.unreachable || named != slow+unreachable {
				r.Errorf("%s: %d slow, %d unreachable, %d by name; want %d, %d and all", name, slow, unreachable, named, tt.slow, tt.unreachable)
			}
		})
	}
}

// The response is late, and then so is the refund.
func TestLateRefundOutlastsSecondStall(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(2), nodetest.NoRefill(5).WithMode(stint.Owner)
		key := ownedKeys(r, nodes[0], 1)[0]
		define(r, nodes, l)
		nodes[1].Allow(key, l)
		delay := func(from, to int, d time.Duration) {
			r.Net.SetFaultsBetween(nodetest.IP(from), nodetest.IP(to), memnet.Faults{Delay: d})
		}
		delay(0, 1, 700*time.Millisecond)
		if d := nodes[1].Allow(key, l); !d.OK || d.Source != stint.SourceFallback {
			r.Fatalf("got %+v, want it allowed by the fallback", d)
		}
		delay(0, 1, time.Millisecond)
		delay(1, 0, 700*time.Millisecond)
		time.Sleep(300 * time.Millisecond)
		delay(1, 0, time.Millisecond)
		time.Sleep(10 * time.Second)
		r.CheckRemaining(3, key, l, nodes...)
	})
}
