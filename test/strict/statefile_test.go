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

// The file has no rate for the local count of an overridden key. At the base rate, its time until
// full would be far more events than were used.
func TestStateFileDoesNotInflateAnOverriddenLocalCount(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l := stint.PerMinute(1000).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		store := &storeConn{fakeStore: newFakeStore()}
		cfg := stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: filepath.Join(r.TempDir(), "state"), Strict: store}
		n := r.Open(cfg)
		if err := n.SetOverride(bg, "ann", l, stint.PerDay(100), time.Time{}); err != nil || !n.Allow("ann", l).OK {
			r.Fatalf("the override or the take failed: %v", err)
		}
		n.Close(bg)
		store.fail(stint.CauseRefused)
		if d := r.Open(cfg).AllowN("ann", l, 99); !d.OK || d.Remaining > 1 {
			r.Errorf("got %+v, want 99 of 100 allowed", d)
		}
	})
}
