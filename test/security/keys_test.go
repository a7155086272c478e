package security_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func clusterKey(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

// A cluster key excludes unauthenticated peers, and rotates in three steps without losing
// counts.
func TestClusterKeys(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		old, next := clusterKey(1), clusterKey(2)
		var nodes []*stint.Node
		for i := range 3 {
			cfg := r.Config(i)
			cfg.ClusterKeys = [][]byte{old}
			nodes = append(nodes, r.Open(cfg))
		}
		r.AwaitCluster(nodes...)
		for i, keys := range [][][]byte{nil, {clusterKey(3)}} {
			cfg := r.Config(3 + i)
			cfg.ClusterKeys = keys
			r.Open(cfg)
		}
		l := stint.PerHour(100).WithName("api")
		spent := int64(0)
		for _, keys := range [][][]byte{{old, next}, {next, old}, {next}} {
			for _, n := range nodes {
				if err := n.SetClusterKeys(keys); err != nil {
					r.Fatal(err)
				}
				n.AllowN("ann", l, 5)
				spent += 5
				time.Sleep(200 * time.Millisecond)
			}
		}
		time.Sleep(2 * time.Second)
		r.CheckRemaining(100-spent, "ann", l, nodes...)
		for _, n := range nodes {
			if got := n.Stats().Nodes; got != 3 {
				r.Errorf("%s sees %d nodes, want 3", n.Name(), got)
			}
		}
	})
}

func TestClusterKeysRefused(t *testing.T) {
	for name, cfg := range map[string]stint.Config{
		"short": {Bind: "127.0.0.1:0", ClusterKeys: [][]byte{{1, 2, 3}}},
		"twice": {Bind: "127.0.0.1:0", ClusterKeys: [][]byte{clusterKey(1), clusterKey(1)}},
	} {
		if n, err := stint.Open(cfg); err == nil {
			n.Close(nodetest.Canceled())
			t.Errorf("%s: the node opened", name)
		}
	}
	nodetest.Run(t, func(r *nodetest.Rig) {
		if err := r.Standalone().SetClusterKeys([][]byte{clusterKey(1)}); err == nil {
			r.Error("SetClusterKeys succeeded on a standalone node")
		}
	})
}
