package perf_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/stinttest"
)

// clusterWithLimits returns three nodes, each of which has defined a third of the limits.
func clusterWithLimits(t testing.TB, limits int) []*stint.Node {
	nodes := stinttest.Cluster(t, 3)
	for i, node := range nodes {
		var own []stint.Limit
		for j := i; j < limits; j += len(nodes) {
			own = append(own, stint.PerHour(100).WithName(fmt.Sprint("customer", j)))
		}
		if _, err := node.SetLimits(own); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Second)
	return nodes
}

func TestNewLimitCostsTheSameAmongMany(t *testing.T) {
	allocations := func(limits int) (each uint64) {
		testkit.Bubble(t, func(t *testing.T) {
			nodes := clusterWithLimits(t, limits)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for i := range 5 {
				nodes[i%3].Allow("ann", stint.PerHour(100).WithName(fmt.Sprint("new", i)))
				time.Sleep(10 * time.Millisecond)
			}
			runtime.ReadMemStats(&after)
			each = (after.Mallocs - before.Mallocs) / 5
		})
		return each
	}
	few, many := allocations(10), allocations(1000)
	t.Logf("a new limit takes %d allocations among 10, and %d among 1,000", few, many)
	if many > 3*few {
		t.Fail()
	}
}

// BenchmarkChangedLimit shows in its allocations what three nodes do after one limit has changed.
func BenchmarkChangedLimit(b *testing.B) {
	for _, limits := range []int{90, 900, 9000} {
		b.Run(fmt.Sprint(limits), func(b *testing.B) {
			node, events := clusterWithLimits(b, limits)[0], int64(0)
			b.ReportAllocs()
			for b.Loop() {
				events++
				if err := node.SetLimit(stint.PerHour(events).WithName("changing")); err != nil {
					b.Fatal(err)
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
}

// BenchmarkLookupAmongLimits measures a lookup on a node that has a limit for each customer.
func BenchmarkLookupAmongLimits(b *testing.B) {
	for _, limits := range []int{90, 900, 9000} {
		b.Run(fmt.Sprint(limits), func(b *testing.B) {
			node := stinttest.Node(b)
			for i := range limits {
				node.Allow(fmt.Sprint("user", i), stint.PerHour(100).WithName(fmt.Sprint("customer", i)))
			}
			call := adminOf(b, node, nil)
			for b.Loop() {
				call("GET", "/v1/lookup?key=user7", "")
			}
		})
	}
}
