package xrate_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/xrate"
)

type waiter interface {
	WaitN(ctx context.Context, n int) error
}

// delivered returns how many calls of WaitN succeed in one second.
func delivered(l waiter, waiters, n int) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var calls atomic.Int64
	var wg sync.WaitGroup
	for range waiters {
		wg.Go(func() {
			for l.WaitN(ctx, n) == nil {
				calls.Add(1)
			}
		})
	}
	wg.Wait()
	return float64(calls.Load())
}

// BenchmarkPace compares the rate that waiters get on the real clock with that of package rate.
func BenchmarkPace(b *testing.B) {
	for _, tc := range []struct {
		name       string
		perSecond  rate.Limit
		n, waiters int
	}{
		{"100", 100, 1, 50}, {"1000", 1000, 1, 50}, {"5000", 5000, 1, 50},
		{"10MiB", 10 << 20, 32 << 10, 1}, {"10MiB-50waiters", 10 << 20, 32 << 10, 50},
	} {
		b.Run(tc.name, func(b *testing.B) {
			var ours, theirs float64
			for b.Loop() {
				node, err := stint.Open(stint.Config{})
				if err != nil {
					b.Fatal(err)
				}
				theirs += delivered(rate.NewLimiter(tc.perSecond, tc.n), tc.waiters, tc.n)
				ours += delivered(xrate.NewLimiter(node, "paced", tc.perSecond, tc.n), tc.waiters, tc.n)
				node.Close(b.Context())
			}
			b.ReportMetric(ours/theirs, "xrate/rate")
			b.ReportMetric(0, "ns/op")
		})
	}
}
