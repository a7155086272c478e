package iolimit_test

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/iolimit"
)

// download copies size bytes, and returns how many arrived. It cancels the copy after the given time, without a deadline.
func download(ctx context.Context, l *stint.Limiter, d direction, size int64, patience time.Duration) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(patience, cancel).Stop()

	file := io.LimitReader(stream(func(p []byte) (int, error) { return len(p), nil }), size)
	if d.reads {
		return io.Copy(io.Discard, iolimit.NewReader(ctx, file, l, "ann"))
	}
	return io.Copy(iolimit.NewWriter(ctx, io.Discard, l, "ann"), file)
}

func TestExhaustedQuotaEndsStreams(t *testing.T) {
	const quota, month = 10_000_000, 30 * 24 * time.Hour
	for name, limit := range map[string]stint.Limit{
		"calendar": {Events: quota, Calendar: stint.CalendarMonth},
		"bucket":   {Events: quota, Per: month},
		"sliding":  {Events: quota, Per: month, Algorithm: stint.SlidingWindow},
		"owner":    {Events: quota, Calendar: stint.CalendarMonth, Mode: stint.Owner},
	} {
		for _, c := range []struct {
			streams  int
			reads    bool
			deadline bool
		}{{streams: 1}, {streams: 1, reads: true}, {streams: 1, deadline: true}, {streams: 20}} {
			t.Run(name, func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					l := r.Cluster(1)[0].Limiter(limit.WithName("downloads"))
					ctx := r.Context()
					if c.deadline {
						var cancel context.CancelFunc
						ctx, cancel = context.WithTimeout(ctx, time.Minute)
						defer cancel()
					}

					var total atomic.Int64
					var wg sync.WaitGroup
					for range c.streams {
						wg.Add(1)
						go func() {
							defer wg.Done()
							n, err := download(ctx, l, direction{reads: c.reads}, 2*quota, 10*time.Second)
							total.Add(n)
							if wait := new(stint.WaitError); !errors.As(err, &wait) || wait.Wait < time.Hour {
								r.Errorf("%+v: got %v, want a WaitError of over an hour", c, err)
							}
						}()
					}
					wg.Wait()
					if got := total.Load(); got < quota || got > quota+40 { // the bucket refills 4 bytes a second
						r.Errorf("%+v: moved %d bytes, want %d", c, got, quota)
					}
				})
			})
		}
	}
}

// Together, the streams queue for over an hour.
func TestSlowBandwidthKeepsStreamsWaiting(t *testing.T) {
	for name, c := range map[string]struct {
		limit   stint.Limit
		streams int
		size    int64
	}{
		"long queue":  {limit: stint.PerMinute(32 << 10), streams: 70, size: 32 << 10},
		"large burst": {limit: stint.PerSecond(8).WithBurst(32 << 10), streams: 1, size: 64 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				l := r.Cluster(1)[0].Limiter(c.limit)
				var wg sync.WaitGroup
				for range c.streams {
					wg.Add(1)
					go func() {
						defer wg.Done()
						if n, err := download(r.Context(), l, direction{}, c.size, 2*time.Hour); err != nil {
							r.Errorf("got %v after %d bytes", err, n)
						}
					}()
				}
				wg.Wait()
			})
		})
	}
}

// The key has no room for a whole chunk within an hour, but each of these writes is due in two seconds.
func TestSmallWritesWithinTheRateContinue(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l := r.Cluster(1)[0].Limiter(stint.PerDay(500_000))
		l.AllowN("k", 500_000)
		w := iolimit.NewWriter(r.Context(), io.Discard, l, "k")
		for range 10 {
			if n, err := w.Write(make([]byte, 12)); err != nil {
				r.Fatalf("got %v after %d bytes", err, n)
			}
		}
	})
}
