package strict

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// BenchmarkTake is takes by so many callers, of each algorithm; Bare is EVALSHA of a script
// that does nothing, through the same client.
func BenchmarkTake(b *testing.B) {
	r := redistest.Start(b)
	s := open(b, r, nil)
	bare := newScript("return ''")
	for _, callers := range []int{1, 32, 256} {
		b.Run(fmt.Sprintf("Bare/callers=%d", callers), func(b *testing.B) {
			together(b, callers, func(i int) error {
				_, err := s.run(ctx, bare, []string{"stint:{user:" + strconv.Itoa(i) + "}:api"}, []string{"12345678901234567890"})
				return err
			})
		})
		for _, a := range algorithms {
			l := stint.PerMinute(1000).WithAlgorithm(a).WithName("api" + strconv.Itoa(int(a)))
			b.Run(fmt.Sprintf("%v/callers=%d", a, callers), func(b *testing.B) {
				together(b, callers, func(i int) error {
					_, err := s.Take(ctx, "user:"+strconv.Itoa(i), l, 1)
					return err
				})
			})
		}
	}
}

// together has callers do b.N of it, and reports the median time of one.
func together(b *testing.B, callers int, do func(i int) error) {
	b.ReportAllocs()
	times := make([][]time.Duration, callers)
	var all sync.WaitGroup
	for c := range callers {
		all.Go(func() {
			for i := c; i < b.N; i += callers {
				begin := time.Now()
				if err := do(i % 1000); err != nil {
					b.Error(err)
					return
				}
				times[c] = append(times[c], time.Since(begin))
			}
		})
	}
	all.Wait()
	sorted := slices.Concat(times...)
	slices.Sort(sorted)
	if len(sorted) > 0 {
		b.ReportMetric(float64(sorted[len(sorted)/2].Microseconds()), "p50-µs")
	}
}
