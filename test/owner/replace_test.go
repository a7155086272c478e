package owner_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestRollingReplacement(t *testing.T) {
	testkit.Long(t)
	for _, order := range []string{"join first", "restart", "together"} {
		t.Run(order, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) { replaceAll(r, order) })
		})
	}
}

func replaceAll(r *nodetest.Rig, order string) {
	size := testkit.Size(4, 4, 10)
	serving, limits := r.Cluster(size), logins()
	keys := 0

	// underBursts starts a key every 2 ms until the changes are done. Each key is partly used
	// just before its burst, so a successor with a stale count would allow too much.
	underBursts := func(changes ...func()) {
		var changing, bursts sync.WaitGroup
		for _, change := range changes {
			changing.Go(change)
		}
		done := make(chan struct{})
		go func() {
			changing.Wait()
			time.Sleep(20 * time.Millisecond)
			close(done)
		}()
		defer bursts.Wait()
		for {
			key, l := fmt.Sprint(keys), limits[keys%len(limits)]
			keys++
			bursts.Go(func() {
				first := burst(r, serving[:2], key, l, 1)
				second := burst(r, serving, key, l, 1)
				if first != (outcome{allowed: 2}) || second != (outcome{allowed: 3}) {
					r.Errorf("key %s: got %+v then %+v, want 2 then 3 allowed without fallback", key, first, second)
				}
			})
			select {
			case <-done:
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	}

	for i := range size {
		old, cfg := serving[0], r.Config(size+i)
		serving = slices.Clone(serving[1:])
		if order == "restart" {
			cfg = r.Config(i)
		}
		cfg.Join = []string{serving[0].Addr()}
		var added *stint.Node
		join := func() {
			added = r.Open(cfg)
			if err := added.Ready(r.Context()); err != nil {
				r.Error(err)
			}
			if got := burst(r, append([]*stint.Node{added}, serving...), cfg.Name, login, 5); got != exact {
				r.Errorf("as soon as %s is ready: got %+v, want %+v", cfg.Name, got, exact)
			}
		}
		leave := func() {
			if err := old.Close(r.Context()); err != nil {
				r.Error(err)
			}
		}
		switch order {
		case "join first":
			underBursts(join)
			underBursts(leave)
		case "restart":
			underBursts(leave)
			underBursts(join)
		case "together":
			underBursts(join, leave)
		}
		serving = append(serving, added)
		if r.Failed() {
			r.Fatalf("while replacing %s", old.Name())
		}
	}
	for k := range keys {
		if got := burst(r, serving, fmt.Sprint(k), limits[k%len(limits)], 1); got != (outcome{}) {
			r.Fatalf("key %d after the replacement: got %+v, want only denials", k, got)
		}
	}
	r.Logf("%d keys were exact", keys)
}

// All old nodes leave together as soon as their only successor is ready.
func TestScaleDownToNewNode(t *testing.T) {
	for _, size := range []int{1, 5} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			old := r.Cluster(size)
			added := r.Open(r.Config(size))
			if err := added.Ready(r.Context()); err != nil {
				r.Fatal(err)
			}
			var wg sync.WaitGroup
			for key := range 50 {
				wg.Go(func() { burst(r, old[:1], fmt.Sprint(key), login, 2) })
			}
			wg.Wait()
			for _, n := range old {
				wg.Go(func() { n.Close(r.Context()) })
			}
			for key := range 50 {
				if got := burst(r, []*stint.Node{added}, fmt.Sprint(key), login, 5); got != (outcome{allowed: 3}) {
					r.Errorf("%d old nodes, key %d: got %+v, want 3 allowed without fallback", size, key, got)
				}
				time.Sleep(time.Millisecond)
			}
			wg.Wait()
		})
	}
}
