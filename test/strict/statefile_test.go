package strict_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The local fallback count survives a restart and expires with its window.
func TestStateFileKeepsTheFallbackToLocal(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		nodetest.Run(t, func(r *nodetest.Rig) {
			l = l.WithOnFailure(stint.FailLocal)
			store := newFakeStore()
			file := filepath.Join(r.TempDir(), "state")
			open := func() (*stint.Node, *storeConn) {
				d := &storeConn{fakeStore: store}
				return r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: file, Strict: d}), d
			}
			n, _ := open()
			if d := n.AllowN("ann", l, 60); !d.OK {
				t.Fatalf("got %+v", d)
			}
			n.Close(bg)
			for _, want := range []int64{40, 100} {
				n, d := open()
				d.fail(stint.CauseRefused)
				if got := n.Peek("ann", l); got.Remaining != want {
					t.Errorf("got %+v, want %d left", got, want)
				}
				d.restore()
				n.Close(bg)
				time.Sleep(3 * time.Hour)
			}
		})
	})
}
