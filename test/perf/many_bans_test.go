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

func clusterWithBans(t testing.TB, bans int) {
	l := stinttest.Cluster(t, 3)[0].Limiter(stint.PerDay(1000).WithName("api"))
	for i := range bans {
		if err := l.Ban(t.Context(), fmt.Sprint("caller", i), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(5 * time.Second)
}

func TestIdleNodesCopyNoBans(t *testing.T) {
	kilobytes := func(bans int) (perSecond uint64) {
		testkit.Bubble(t, func(t *testing.T) {
			clusterWithBans(t, bans)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			time.Sleep(10 * time.Second)
			runtime.ReadMemStats(&after)
			perSecond = (after.TotalAlloc - before.TotalAlloc) / 10_000
		})
		return perSecond
	}
	few, many := kilobytes(10), kilobytes(5000)
	t.Logf("three idle nodes allocate %d kB a second with 10 bans, and %d with 5,000", few, many)
	if many > 2*few {
		t.Fail()
	}
}

// BenchmarkIdleWithBans shows in its allocations what three nodes do in one round of comparisons.
func BenchmarkIdleWithBans(b *testing.B) {
	for _, bans := range []int{500, 5000, 50_000} {
		b.Run(fmt.Sprint(bans), func(b *testing.B) {
			clusterWithBans(b, bans)
			b.ReportAllocs()
			for b.Loop() {
				time.Sleep(2 * time.Second)
			}
		})
	}
}
