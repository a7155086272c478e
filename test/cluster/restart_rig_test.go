package cluster_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

var bg = context.Background()

// filed is nodes with state files, each of which can die at one moment and come back with
// its file as it was at another.
type filed struct {
	*nodetest.Rig
	stint.Limit // a thousand a day: nothing comes back within a test
	dir         string
}

// eachFiled runs a test for every algorithm.
func eachFiled(t *testing.T, f func(r *filed)) {
	t.Helper()
	for _, a := range nodetest.Algorithms {
		t.Run(a.String(), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				f(&filed{r, stint.PerDay(1000).WithAlgorithm(a).WithName("api"), t.TempDir()})
			})
		})
	}
}

func (r *filed) file(i int) string { return filepath.Join(r.dir, fmt.Sprint("n", i)) }

// config is that of node i with a file, which has the others for seeds.
func (r *filed) config(i int) stint.Config {
	cfg := r.Rig.Config(i)
	cfg.StateFile, cfg.Join = r.file(i), nil
	for j := range 3 {
		if j != i {
			cfg.Join = append(cfg.Join, nodetest.Addr(j))
		}
	}
	return cfg
}

// three are n0, n1 and n2 in session with each other.
func (r *filed) three() (nodes []*stint.Node) {
	r.Helper()
	for i := range 3 {
		nodes = append(nodes, r.Open(r.config(i)))
	}
	r.AwaitCluster(nodes...)
	return nodes
}

// saved is the file of a node once it has been written again.
func (r *filed) saved(i int) []byte {
	r.Helper()
	before, _ := os.Stat(r.file(i))
	r.Eventually(20*time.Second, "the file is written", func() bool {
		after, err := os.Stat(r.file(i))
		return err == nil && (before == nil || !os.SameFile(before, after))
	})
	data, err := os.ReadFile(r.file(i))
	if err != nil {
		r.Fatal(err)
	}
	return data
}

// crash ends a node as kill -9 does, its file being as it was.
func (r *filed) crash(i int, n *stint.Node, file []byte) {
	r.Helper()
	r.Kill(i, n)
	if err := os.WriteFile(r.file(i), file, 0o600); err != nil {
		r.Fatal(err)
	}
}

// spend takes of the key ann, all of which must pass.
func (r *filed) spend(n *stint.Node, events int64) {
	r.Helper()
	if d := n.AllowN("ann", r.Limit, events); !d.OK {
		r.Fatalf("%s: %+v", n.Name(), d)
	}
}

func (r *filed) returns(n *stint.Node, events int64) {
	r.Helper()
	if got, err := n.Return(context.Background(), "ann", r.Limit, events); got != events || err != nil {
		r.Fatalf("%s: %d returned, %v", n.Name(), got, err)
	}
}

// used fails unless each node has so much used of ann.
func (r *filed) used(want int64, nodes ...*stint.Node) {
	r.Helper()
	r.CheckRemaining(1000-want, "ann", r.Limit, nodes...)
}

func (r *filed) ready(n *stint.Node) {
	r.Helper()
	if err := n.Ready(context.Background()); err != nil {
		r.Fatal(err)
	}
}

// noneLost fails if a node says that it has lost something.
func (r *filed) noneLost(nodes ...*stint.Node) {
	r.Helper()
	for _, n := range nodes {
		if s := n.Stats(); s.Lost > 0 || s.Missing > 0 || s.Dropped > 0 {
			r.Errorf("%s: lost %d, missing %d, dropped %d", s.Name, s.Lost, s.Missing, s.Dropped)
		}
	}
}
