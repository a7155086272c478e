package cluster_test

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func setTemporary(r *nodetest.Rig, n *stint.Node, key string, l, rate stint.Limit, d time.Duration) {
	r.Helper()
	if err := n.SetTemporaryOverride(r.T.Context(), key, l, rate, time.Now().Add(d)); err != nil {
		r.Fatal(err)
	}
}

// The usage exceeds the base rate, so a conversion by way of that would lose some.
func TestTemporaryOverrideKeepsPlanAndUsage(t *testing.T) {
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
		nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
			l = plan.WithAlgorithm(l.Algorithm).WithMode(mode)
			nodes := r.Cluster(2)
			for _, key := range []string{"kept", "changed", "removed", "ended", "replaced"} {
				setOverride(r, nodes[0], key, l, stint.PerDay(100), 0)
				setTemporary(r, nodes[0], key, l, stint.PerDay(200), 20*time.Second)
				if _, err := nodes[0].Charge(r.T.Context(), key, l, 60); err != nil {
					r.Fatal(err)
				}
			}
			r.Sync()
			setOverride(r, nodes[1], "kept", l, stint.PerDay(100), 0)
			setOverride(r, nodes[1], "changed", l, stint.PerDay(70), 0)
			removeOverride(r, nodes[1], "removed", l)
			setTemporary(r, nodes[1], "replaced", l, stint.PerDay(300), time.Minute)
			if err := nodes[1].RemoveTemporaryOverride(r.T.Context(), "ended", l); err != nil {
				r.Fatal(err)
			}
			time.Sleep(11 * time.Second) // the logs are gone
			nodes = append(nodes, r.Open(r.Config(2)))
			r.AwaitCluster(nodes...)
			for key, want := range map[string]int64{"kept": 140, "changed": 140, "removed": 140, "ended": 40, "replaced": 240} {
				r.CheckRemaining(want, key, l, nodes...)
			}
			time.Sleep(10 * time.Second)
			for key, want := range map[string]int64{"kept": 40, "changed": 10, "removed": 0, "ended": 40, "replaced": 240} {
				r.CheckRemaining(want, key, l, nodes...)
			}
		})
	}
}

func TestTemporaryOverrideAndPlanCrossPartition(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		isolateFirst(r, func() {
			setTemporary(r, nodes[0], "k", plan, stint.PerDay(200), time.Minute)
			time.Sleep(10 * time.Second)
			setOverride(r, nodes[1], "k", plan, stint.PerDay(100), 0)
		})
		r.Sync()
		r.CheckRemaining(200, "k", plan, nodes...)
		time.Sleep(time.Minute)
		r.CheckRemaining(100, "k", plan, nodes...)
	})
}

func TestTemporaryOverrideSurvivesRestart(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		l = plan.WithAlgorithm(l.Algorithm)
		cfg := stint.Config{StateFile: filepath.Join(r.TempDir(), "state")}
		n := r.Open(cfg)
		for key, d := range map[string]time.Duration{"short": time.Second, "long": 4 * time.Second} {
			setOverride(r, n, key, l, stint.PerDay(100), 0)
			setTemporary(r, n, key, l, stint.PerDay(200), d)
			nodetest.CountAllowed(n, key, l, 60)
		}
		if err := n.Close(r.T.Context()); err != nil {
			r.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		n = r.Open(cfg)
		r.CheckRemaining(40, "short", l, n)
		r.CheckRemaining(140, "long", l, n)
		time.Sleep(3 * time.Second)
		r.CheckRemaining(40, "long", l, n)
	})
}

func TestTemporaryOverrideIsListedBesidePlan(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n := r.Standalone()
		if err := n.SetTemporaryOverride(r.T.Context(), "k", plan, stint.PerDay(200), time.Time{}); !errors.Is(err, stint.ErrInvalidOverride) {
			r.Errorf("without an end: got %v, want ErrInvalidOverride", err)
		}
		setOverride(r, n, "k", plan, stint.PerDay(100), 0)
		setTemporary(r, n, "k", plan, stint.PerDay(200), time.Hour)
		first, next, _ := n.Overrides(plan, "", 1)
		second, next, err := n.Overrides(plan, next, 1)
		if err != nil || next != "" || len(first) != 1 || len(second) != 1 || first[0].Temporary == second[0].Temporary {
			r.Errorf("got %v, then %v, %q, %v, want one page for each override", first, second, next, err)
		}
	})
}
