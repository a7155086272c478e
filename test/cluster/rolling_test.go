package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Counts of every algorithm, holds and bans survive the replacement of all five
// nodes under load.
func TestRollingReplacement(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		const all = 1000
		ctx := context.Background()
		nodes, limits := r.Cluster(5), hourlyLimits(all)
		start := time.Now()
		want := int64(all)
		consume := func() {
			for i, n := range nodes {
				for _, l := range limits {
					if d := n.AllowN("ann", l, int64(1+i)); !d.OK {
						t.Fatalf("%s: got %+v for %v", n.Name(), d, l)
					}
				}
				want -= int64(1 + i)
			}
		}
		consume()
		var open []*stint.Hold
		for i, l := range limits[:4] { // all but the sliding log
			h, err := nodes[i].Hold(ctx, "hal", l, 100, 2*time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, h)
			settled, err := nodes[i].Hold(ctx, "sue", l, 100, time.Minute)
			if err == nil {
				err = nodes[i].Settle(ctx, settled.ID(), 37)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := nodes[2].Ban(ctx, "bob", limits[0], 2*time.Hour); err != nil {
			t.Fatal(err)
		}
		for i := range nodes {
			n := r.Open(configWithSeeds(r, 5+i, (i+1)%5, i, 5+(i+4)%5))
			for n.Ready(nodetest.Canceled()) != nil {
				consume()
				time.Sleep(100 * time.Millisecond)
			}
			old := nodes[i]
			nodes[i] = n
			consume() // includes the new node
			bounded, cancel := context.WithTimeout(ctx, 5*time.Second)
			if err := old.Close(bounded); err != nil {
				t.Error(err)
			}
			cancel()
			r.AwaitCluster(nodes...)
			consume()
			r.Sync()
		}
		r.Sync()
		back := int64(time.Since(start).Hours()*all) + 1 // upper bound on bucket refill
		for i, l := range limits {
			for _, n := range nodes {
				for key, least := range map[string]int64{"ann": want, "hal": all - 100, "sue": all - 37} {
					if key != "ann" && i == 4 {
						continue
					}
					most := least
					if i < 2 {
						most = min(least+back, all)
					}
					if got := n.Peek(key, l).Remaining; got < least || got > most {
						t.Errorf("%s, %v: %d remain of %s, want %d to %d", n.Name(), l, got, key, least, most)
					}
				}
			}
		}
		for i, n := range nodes {
			if n.Allow("bob", limits[0]).OK {
				t.Errorf("%s: bob is no longer banned", n.Name())
			}
			if s := n.Stats(); s.Lost != 0 || s.Missing != 0 || s.Forgiven != 0 {
				t.Errorf("%s: lost %d, missing %d, forgiven %d", s.Name, s.Lost, s.Missing, s.Forgiven)
			}
			if i < len(open) {
				if err := n.Settle(ctx, open[i].ID(), 10); err != nil {
					t.Errorf("%s: %v", n.Name(), err)
				}
			}
		}
		r.Sync()
		for _, l := range limits[2:4] {
			r.CheckRemaining(all-10, "hal", l, nodes...)
		}
	})
}

// configWithSeeds returns the configuration of node i with the given nodes as seeds.
func configWithSeeds(r *nodetest.Rig, i int, seeds ...int) stint.Config {
	cfg := r.Config(i)
	cfg.Join = nil
	for _, s := range seeds {
		cfg.Join = append(cfg.Join, nodetest.Addr(s))
	}
	return cfg
}

// While an overloaded cluster grows from three nodes to ten, it stays within the
// reported overshoot bound and still allows the full rate.
func TestThreeBecomeTenDuringAFlood(t *testing.T) {
	testkit.Sweep(t)
	nodetest.Run(t, flood)
}

func flood(r *nodetest.Rig) {
	const rate, burst, length = 200, 200, 10 * time.Second
	l := stint.PerSecond(rate)
	nodes := r.Cluster(3)
	start := time.Now()
	var total int64
	floor, worst, bound := 0.0, 0.0, 0.0
	var after int64 // total allowed when the tenth node became ready
	var grown time.Duration
	for step := 0; time.Since(start) < length; step++ {
		if size := len(nodes); size < 10 && time.Since(start) > time.Duration(size-2)*500*time.Millisecond {
			nodes = append(nodes, r.Open(configWithSeeds(r, size, 0, 1)))
		}
		for _, n := range nodes {
			if n.Ready(nodetest.Canceled()) == nil { // only ready nodes get traffic
				total += nodetest.CountAllowed(n, "ann", l, 1)
			}
			if step%20 != 0 {
				continue
			}
			if shown := n.Stats().Limits; len(shown) > 0 {
				bound = max(bound, shown[0].Bound)
			}
		}
		due := rate * time.Since(start).Seconds()
		if excess := float64(total) - due - floor - burst; excess > worst {
			worst = excess
		}
		floor = min(floor, float64(total)-due)
		if grown == 0 && len(nodes) == 10 && nodes[9].Ready(nodetest.Canceled()) == nil {
			grown, after = time.Since(start), total
		}
		time.Sleep(4 * time.Millisecond)
	}
	sum := total - after
	r.Logf("%d allowed, excess %.0f of a bound of %.0f; %d in the last %v", total, worst, bound, sum, length-grown)
	if grown == 0 || grown > 7*time.Second {
		r.Fatalf("ten nodes ready after %v, want within 7s", grown)
	}
	if worst > bound {
		r.Errorf("overshoot of %.0f events exceeds the bound %.0f", worst, bound)
	}
	if got := float64(sum) / (rate * (length - grown).Seconds()); got < 0.97 || got > 1.03 {
		r.Errorf("ten nodes allow %.3f of the rate", got)
	}
}
