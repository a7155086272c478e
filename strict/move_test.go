package strict_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A slot migrates back and forth during pending writes and holds. A key and its "aside" hash
// move separately; neither may be lost, or recreated in a way that blocks the migration.
func TestMoveWithWhatIsBeside(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := redistest.StartCluster(t, false)
	t.Run("stored key", func(t *testing.T) { moveUnderLoad(t, c, key, true) })
	// This key first reaches Redis after a failure, so it is restored while all nodes have pending writes.
	t.Run("new key", func(t *testing.T) { moveUnderLoad(t, c, "new", false) })
}

func moveUnderLoad(t *testing.T, c *redistest.Cluster, key string, stored bool) {
	store := openStore(t, c.URL(), "")
	nodes := openThree(t, store)
	const most = 100_000_000
	l := stint.PerDay(most).WithAlgorithm(stint.SlidingLog).WithMode(stint.Strict).WithNear(0.9)
	var admitted atomic.Int64
	request := func(i int) {
		if nodes[i].Allow(key, l).OK {
			admitted.Add(1)
		}
		h, err := nodes[i].Hold(bg, key, l, 5, time.Minute)
		if err == nil && h.OK {
			err = h.Settle(bg, 1)
			admitted.Add(1)
		}
		if err != nil {
			t.Error(err)
		} else if h.Source == stint.SourceFallback {
			// No round trip paces a fallback hold. At full speed the loop would reach
			// the cap of 100,000 hold records while the slot is migrating.
			time.Sleep(time.Millisecond)
		}
	}
	start := sync.OnceValue(func() (stop func()) { return busily(len(nodes), request) })
	slot := c.Slot(key)
	from, to := c.Primaries[slot*3/16384], c.Primaries[(slot*3/16384+1)%3]
	if stored {
		start()
		testkit.Eventually(t, patience, "Redis has the key", func() bool {
			d, err := store.Take(bg, key, l, 0)
			return err == nil && most-d.Remaining > 50
		})
	}
	var stop func()
	for range testkit.Size(2, 4, 4) {
		c.Move(slot, from, to, func(int) {
			stop = start()
			before := admitted.Load()
			testkit.Eventually(t, patience, "the load goes on", func() bool { return admitted.Load() > before+testkit.Size[int64](30, 100, 100) })
		})
		from, to = to, from
	}
	stop()
	for _, n := range nodes {
		testkit.Eventually(t, patience, "nothing is owed", func() bool { return n.Stats().Strict.Owed == 0 })
	}
	var d stint.Decision
	var err error
	exact := func() bool { // also how the last holds ended
		d, err = store.Take(bg, key, l, 0)
		return err == nil && most-d.Remaining == admitted.Load()
	}
	if !testkit.Poll(patience, exact) {
		t.Errorf("the store counts %d, %v, want %d", most-d.Remaining, err, admitted.Load())
		for _, n := range nodes {
			t.Logf("%s: %+v, problems %+v", n.Name(), n.Stats().Strict, n.Problems())
		}
	}
	c.NoKeyWithoutTTL()
}
