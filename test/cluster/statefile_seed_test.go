package cluster_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A node does not start over data that it saved under another hash seed, and both remedies of its error work.
func TestStateFileWithAnotherSeed(t *testing.T) {
	l := nodetest.NoRefill(100)
	seedA, seedB := bytes.Repeat([]byte("a"), 16), bytes.Repeat([]byte("b"), 16)
	changes := map[string]struct {
		before, after stint.Config
		remedy        string
	}{
		"first seed":   {stint.Config{Label: "x"}, stint.Config{Label: "x", HashSeed: seedA}, "remove the seed line"},
		"new seed":     {stint.Config{HashSeed: seedA}, stint.Config{HashSeed: seedB}, "restore the seed line"},
		"seed removed": {stint.Config{HashSeed: seedA}, stint.Config{}, "restore the seed line"},
		"new label":    {stint.Config{Label: "x"}, stint.Config{Label: "y"}, "STINT_LABEL"},
	}
	uses := map[string]func(*stint.Node) error{
		"count": func(n *stint.Node) error { n.AllowN("ann", l, 30); return nil },
		"ban":   func(n *stint.Node) error { return n.Ban(bg, "ann", l, time.Hour) },
	}
	for name, c := range changes {
		for data, use := range uses {
			t.Run(name+"/"+data, func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					file := filepath.Join(r.TempDir(), "state")
					before, after := c.before, c.after
					before.StateFile, after.StateFile = file, file
					n := r.Open(before)
					if err := use(n); err != nil {
						r.Fatal(err)
					}
					want := n.Peek("ann", l)
					n.Close(bg)

					n, err := stint.Open(after)
					if err == nil {
						n.Close(bg)
						r.Fatal("the node started without its counts")
					}
					if !strings.Contains(err.Error(), c.remedy) || !strings.Contains(err.Error(), "delete the state file") {
						r.Errorf("the error lacks a remedy: %v", err)
					}

					n = r.Open(before)
					if got := n.Peek("ann", l); got.OK != want.OK || got.Remaining != want.Remaining {
						r.Errorf("with the old seed: got %+v, want %+v", got, want)
					}
					n.Close(bg)

					if err := os.Remove(file); err != nil {
						r.Fatal(err)
					}
					r.CheckRemaining(100, "ann", l, r.Open(after))
				})
			})
		}
	}
}

// A new replica with the wrong seed saves a file while it waits. That file must not block the corrected deploy.
func TestEmptyStateFileWithAnotherSeed(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		first, cfg, l := r.Open(r.Config(0)), r.Config(1), nodetest.NoRefill(100)
		first.AllowN("ann", l, 30)
		cfg.StateFile = filepath.Join(r.TempDir(), "state")
		wrong := cfg
		wrong.HashSeed = bytes.Repeat([]byte("b"), 16)
		waiting := r.Open(wrong)
		waiting.Peek("ann", l)
		time.Sleep(time.Minute)
		waiting.Close(bg)

		second := r.Open(cfg)
		r.AwaitCluster(first, second)
		r.CheckRemaining(70, "ann", l, second)
	})
}
