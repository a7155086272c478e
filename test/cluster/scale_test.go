package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// noRefillLimits returns a limit for each algorithm that refills nothing within an hour.
func noRefillLimits(t *testing.T, events int64) (limits []stint.Limit) {
	for _, form := range []string{
		"1/h burst=%d", "1/h burst=%d algorithm=leaky-bucket", "%d/24h algorithm=fixed-window",
		"%d/24h algorithm=sliding-window", "%d/24h algorithm=sliding-log",
	} {
		l, err := stint.ParseLimit(fmt.Sprintf(form+" mode=shared", events))
		if err != nil {
			t.Fatal(err)
		}
		limits = append(limits, l)
	}
	return limits
}

// Thirty nodes that use the same keys stay connected and converge on exact counts.
// STINT_SOAK extends the run, up to 50 minutes of fake time.
func TestThirtyNodes(t *testing.T) {
	testkit.Sweep(t)
	duration := time.Second
	if testkit.Size(false, false, true) {
		duration = min(max(duration, testkit.Soak(t)), 50*time.Minute)
	}
	nodetest.Run(t, func(r *nodetest.Rig) {
		const size, events, keys = 30, 600_000, 4
		limits := noRefillLimits(t, events)
		nodes := r.Cluster(size)
		type count struct {
			limit stint.Limit
			key   string
		}
		want := make(map[count]int64)
		for start, step := time.Now(), 0; time.Since(start) < duration; step++ {
			for i, n := range nodes {
				c := count{limits[(step+i)%len(limits)], fmt.Sprint("key ", (step+i/7)%keys)}
				if !n.Allow(c.key, c.limit).OK {
					t.Fatalf("%s denied %q under %s: most of it should be left", n.Name(), c.key, c.limit)
				}
				want[c]++
			}
			time.Sleep(20 * time.Millisecond)
		}
		r.AwaitCluster(nodes...)
		if len(want) != len(limits)*keys {
			t.Errorf("got %d keys in use, want %d", len(want), len(limits)*keys)
		}
		for c, n := range want {
			r.CheckRemaining(events-n, c.key, c.limit, nodes...)
		}
		for _, n := range nodes {
			s := n.Stats()
			if s.Lost > 0 || s.Forgiven > 0 || s.Malformed > 0 {
				t.Errorf("%s: lost %d, forgiven %d, malformed %d; want none", s.Name, s.Lost, s.Forgiven, s.Malformed)
			}
			for _, m := range s.Peers {
				if m.Reconnects > 0 {
					t.Errorf("%s redialled %s %d times", s.Name, m.Name, m.Reconnects)
				}
			}
		}
	})
}
