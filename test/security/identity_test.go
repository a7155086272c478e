package security_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// closeAll closes the nodes in order and checks that each leaves promptly.
func closeAll(r *nodetest.Rig, nodes ...*stint.Node) {
	r.Helper()
	for _, n := range nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		start := time.Now()
		if err := n.Close(ctx); err != nil {
			r.Errorf("closing %s: %v", n.Name(), err)
		}
		cancel()
		if d := time.Since(start); d > 3*time.Second {
			r.Errorf("closing %s took %v", n.Name(), d)
		}
	}
}

// Two live nodes with the same name count correctly, even across a partition. Each node logs
// the conflict once, and both leave promptly.
func TestTwoNodesOfOneName(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		var log logRecorder
		var nodes []*stint.Node
		for i, name := range []string{"a", "twin", "twin", "b"} {
			cfg := r.Config(i)
			cfg.Name, cfg.Logger = name, slog.New(&log)
			nodes = append(nodes, r.Open(cfg))
		}
		r.AwaitCluster(nodes...)
		l, left := nodetest.NoRefill(1000), int64(1000)
		consume := func() {
			for i, n := range nodes {
				if !n.AllowN("k", l, int64(i+1)).OK {
					r.Errorf("%s denied a take", n.Name())
				}
				left -= int64(i + 1)
			}
		}
		consume()
		time.Sleep(10 * time.Second)
		r.CheckRemaining(left, "k", l, nodes...)
		r.Net.Split(nodetest.IP(1))
		r.Eventually(20*time.Second, "the partition is detected", func() bool { return nodes[0].Stats().Nodes == 3 && nodes[1].Stats().Nodes == 1 })
		consume()
		time.Sleep(time.Minute)
		r.Net.Heal()
		r.AwaitCluster(nodes...)
		consume()
		r.Sync()
		r.CheckRemaining(left, "k", l, nodes...)
		if n := log.count(slog.LevelError, "duplicate node name", "name=twin"); n < 6 || n > 12 || n != log.count(slog.LevelError, "") {
			r.Errorf("got %d lines about the name, of %d", n, log.count(slog.LevelError, ""))
		}
		closeAll(r, nodes[1], nodes[2])
		r.Sync()
		r.CheckRemaining(left, "k", l, nodes[0], nodes[3])
		closeAll(r, nodes[0], nodes[3])
	})
}

// A node returns under its name at a new address, after a crash or a graceful leave. It
// recovers all counts and is not reported as a duplicate.
func TestSameNameAtAnotherAddress(t *testing.T) {
	for name, end := range map[string]func(r *nodetest.Rig, nodes []*stint.Node){
		"noticed": func(r *nodetest.Rig, nodes []*stint.Node) {
			r.Kill(2, nodes[2])
			r.Eventually(20*time.Second, "the crash is detected", func() bool { return nodes[0].Stats().Nodes == 2 && nodes[1].Stats().Nodes == 2 })
		},
		"not noticed": func(r *nodetest.Rig, nodes []*stint.Node) { r.Kill(2, nodes[2]) },
		"left":        func(r *nodetest.Rig, nodes []*stint.Node) { closeAll(r, nodes[2]) },
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				var log logRecorder
				var nodes []*stint.Node
				open := func(i int, name string) *stint.Node {
					cfg := r.Config(i)
					cfg.Name, cfg.Logger = name, slog.New(&log)
					return r.Open(cfg)
				}
				for i := range 3 {
					nodes = append(nodes, open(i, fmt.Sprint("n", i)))
				}
				r.AwaitCluster(nodes...)
				l := nodetest.NoRefill(1000)
				for i, n := range nodes {
					n.AllowN("k", l, int64(i+1))
				}
				r.Sync()
				end(r, nodes)
				nodes[2] = open(7, "n2")
				r.AwaitCluster(nodes...)
				nodes[2].AllowN("k", l, 10)
				time.Sleep(10 * time.Second)
				r.CheckRemaining(1000-16, "k", l, nodes...)
				if n := log.count(slog.LevelError, ""); n > 0 {
					r.Errorf("got %d errors in the log", n)
				}
				for _, m := range nodes[0].Members() {
					if m.Name == "n2" && m.State == "alive" && m.Addr != nodetest.Addr(7) {
						r.Errorf("n2 is still seen at %s", m.Addr)
					}
				}
			})
		})
	}
}

// Clusters with different labels, keys or hash seeds keep separate counts when a wrong seed
// address connects them. Each logs the reason once per cause and address.
func TestMismatchedClustersStaySeparate(t *testing.T) {
	testkit.Sweep(t)
	for _, tt := range []struct {
		name   string
		change func(cfg *stint.Config)
		words  []string // expected in either side's log
	}{
		{"different cluster label", func(cfg *stint.Config) { cfg.Label = "other" }, []string{"different cluster label", "check that the label"}},
		{"another key", func(cfg *stint.Config) { cfg.ClusterKeys = [][]byte{clusterKey(9)} }, []string{"unknown cluster key", "rejected this node's cluster key"}},
		{"no key", func(cfg *stint.Config) { cfg.ClusterKeys = nil }, []string{"peer uses plaintext", "peer requires a cluster key"}},
		{"another seed", func(cfg *stint.Config) { cfg.HashSeed = make([]byte, 16) }, []string{"seed"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				var log logRecorder
				clusters := make([][]*stint.Node, 2)
				for i := range 4 {
					cfg := r.Config(i)
					cfg.ClusterKeys, cfg.Logger = [][]byte{clusterKey(1)}, slog.New(&log)
					cfg.Join = []string{nodetest.Addr(i / 2 * 2), nodetest.Addr(3 - i)} // one seed in each cluster
					if i >= 2 {
						tt.change(&cfg)
					}
					clusters[i/2] = append(clusters[i/2], r.Open(cfg))
				}
				time.Sleep(time.Minute)
				l := nodetest.NoRefill(1000)
				for i, c := range clusters {
					for _, n := range c {
						if !n.AllowN("k", l, int64(i+1)).OK {
							r.Errorf("%s denied a take", n.Name())
						}
					}
				}
				r.Sync()
				for i, c := range clusters {
					r.CheckRemaining(1000-2*int64(i+1), "k", l, c...)
				}
				all := log.count(slog.LevelWarn, "") - log.count(slog.LevelWarn, "no cluster key: ")
				if all < 4 || all > 24 {
					r.Errorf("got %d warnings", all)
				}
				for _, w := range tt.words {
					if log.count(slog.LevelWarn, w) == 0 {
						r.Errorf("got no warning of %q among %q", w, log.lines)
					}
				}
				closeAll(r, clusters[0]...)
				closeAll(r, clusters[1]...)
			})
		})
	}
}
