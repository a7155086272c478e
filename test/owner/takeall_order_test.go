package owner_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The first limit denies most calls of a burst. The last has room for the rest, so it must deny none.
func TestTakesThatAreRefundedCauseNoBanOrLongWait(t *testing.T) {
	user := stint.PerMinute(10).WithName("user")
	banning := stint.PerMinute(35).WithBan(time.Hour).WithName("address")
	for _, limits := range [][]stint.Limit{
		{user, banning},
		{user.WithMode(stint.Shared), banning},
		{user, stint.PerDay(30).WithAlgorithm(stint.FixedWindow).WithName("daily")},
		{user.WithBan(2 * time.Hour), banning},
		{stint.PerDay(10).WithName("user"), stint.PerHour(20).WithName("team")},
		{user, stint.PerSecond(90).WithMode(stint.Owner).WithName("team"), banning},
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes := r.Cluster(3)
			for _, l := range limits {
				define(r, nodes, l)
			}
			r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond})
			for caller := range 20 {
				var takes []stint.Take
				for _, l := range limits {
					takes = append(takes, stint.Take{Limit: l, Key: fmt.Sprint(l.Name, caller)})
				}
				var allowed, deniedByLast atomic.Int64
				var calls sync.WaitGroup
				for i := range 50 {
					calls.Go(func() {
						into := make([]stint.Decision, len(takes))
						if ok, _ := nodes[i%3].TakeAll(r.Context(), takes, into); ok {
							allowed.Add(1)
						} else if !into[len(into)-1].OK {
							deniedByLast.Add(1)
						}
					})
				}
				if calls.Wait(); allowed.Load() < user.Events || deniedByLast.Load() > 0 {
					r.Errorf("%v: %d calls passed, and the last limit denied %d, want at least 10, and 0", limits, allowed.Load(), deniedByLast.Load())
				}
			}
		})
	}
}

func TestFloodLeavesACommonLimitToOthers(t *testing.T) {
	small, large := stint.PerMinute(100).WithName("common"), stint.PerHour(200).WithName("common")
	banning, quota := stint.PerMinute(30).WithBan(time.Hour).WithName("user"), stint.PerHour(5).WithName("user")
	for _, limits := range [][2]stint.Limit{{banning, large}, {banning, small}, {quota, small}} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes, own, common := r.Cluster(3), limits[0], limits[1]
			define(r, nodes, own)
			define(r, nodes, common)
			r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond})
			takes := []stint.Take{{Limit: own, Key: ownedKeys(r, nodes[1], 1)[0]}, {Limit: common, Key: ownedKeys(r, nodes[2], 1)[0]}}
			var calls sync.WaitGroup
			for range 300 {
				calls.Go(func() { nodes[0].TakeAll(r.Context(), takes, make([]stint.Decision, 2)) })
			}
			for i := range 15 {
				calls.Go(func() {
					time.Sleep(time.Duration(i+1) * time.Millisecond)
					if d := nodes[0].Allow(takes[1].Key, common); !d.OK {
						r.Errorf("%v: got %+v after %d ms", limits, d, i+1)
					}
				})
			}
			calls.Wait()
		})
	}
}
