package strict_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// What a node has for itself of a strict limit outlives a restart, and counts in its own window.
func TestStateFileKeepsTheFallbackToLocal(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		nodetest.Run(t, func(r *nodetest.Rig) {
			l = l.WithOnFailure(stint.FailLocal)
			store := newFakeStore()
			file := filepath.Join(r.TempDir(), "state")
			open := func() (*stint.Node, *door) {
				d := &door{fakeStore: store}
				return r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: file, Strict: d}), d
			}
			n, _ := open()
			if d := n.AllowN("ann", l, 60); !d.OK {
				t.Fatalf("got %+v", d)
			}
			n.Close(bg)
			for _, want := range []int64{40, 100} {
				n, d := open()
				d.shut(stint.CauseRefused)
				if got := n.Peek("ann", l); got.Remaining != want {
					t.Errorf("got %+v, want %d left", got, want)
				}
				d.open()
				n.Close(bg)
				time.Sleep(3 * time.Hour)
			}
		})
	})
}
