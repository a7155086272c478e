package store

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint/internal/engine/breaker"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/testkit"
)

// A runningClock gives a fixture the time of its bubble.
type runningClock struct {
	*fixture
	start time.Time
}

func (c runningClock) Now() int64 { return t0 + int64(time.Since(c.start)) }

// A healthyBackend lets Run ping a fixture.
type healthyBackend struct{ *fixture }

func (healthyBackend) Ping(context.Context) error { return nil }

// Without the gap, a busy key near its limit would cost the backend one call for each take.
func TestUrgentWritesAreFlushedOncePerGap(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture(t, bucketDef, Config{FlushInterval: time.Hour})
		clock := runningClock{f, time.Now()}
		f.c.executor.Host, f.c.cfg.Backend = clock, healthyBackend{f}
		var sentAt []time.Duration
		f.decide = func(*BackendRequest) table.Result {
			sentAt = append(sentAt, time.Since(clock.start))
			return table.Result{OK: true}
		}
		go f.c.Run()
		defer f.c.Close(context.Background())

		time.Sleep(10 * minFlushGap)
		const gaps, writesPerGap = 10, 8
		for range gaps * writesPerGap {
			f.l.queueWrite("ann", f.hash, clock.Now(), 1, 0, 1, unansweredTake{})
			f.c.wake()
			// No write may coincide with a flush, which would send it in a second call at the same time.
			time.Sleep(minFlushGap/writesPerGap + time.Microsecond)
		}
		synctest.Wait()

		if len(sentAt) < gaps || sentAt[0] != 10*minFlushGap {
			t.Fatalf("flushed at %v, want the first write at once, and then one flush in each gap", sentAt)
		}
		for i := 1; i < len(sentAt); i++ {
			if gap := sentAt[i] - sentAt[i-1]; gap < minFlushGap {
				t.Fatalf("flush %d follows the one before it after %v, want at least %v", i, gap, minFlushGap)
			}
		}
	})
}

// A probedBackend counts pings, and lets reply answer them. The first has the number 1.
type probedBackend struct {
	*fixture
	reply func(ctx context.Context, number int64) error
	pings atomic.Int64
}

func (b *probedBackend) Ping(ctx context.Context) error { return b.reply(ctx, b.pings.Add(1)) }

// runWithOpenCircuit starts Run, with the default timeout, just after the breaker has opened.
func runWithOpenCircuit(t *testing.T, reply func(ctx context.Context, number int64) error) *probedBackend {
	b := &probedBackend{fixture: newFixture(t, bucketDef, Config{FlushInterval: time.Hour, Adaptive: true}), reply: reply}
	b.c.executor.Host, b.c.cfg.Backend = runningClock{b.fixture, time.Now()}, b
	b.fail(t, 5)
	go b.c.Run()
	return b
}

// Until the circuit closes, the backend counts the slots that a thawed process has released.
func TestFreezeDuringAProbeDoesNotDelayRecovery(t *testing.T) {
	for _, freeze := range []time.Duration{600 * time.Millisecond, 1100 * time.Millisecond, time.Minute} {
		testkit.Bubble(t, func(t *testing.T) {
			b := runWithOpenCircuit(t, func(_ context.Context, number int64) error {
				if number == 1 {
					time.Sleep(freeze)
				}
				return nil
			})
			defer b.c.Close(context.Background())

			synctest.Sleep(breaker.ProbeInterval + freeze)
			if b.c.state().Open() {
				t.Errorf("the circuit is still open after a freeze of %v", freeze)
			}
		})
	}
}

func TestFailingBackendIsProbedSparinglyAndGetsNoCalls(t *testing.T) {
	for _, c := range []struct {
		name  string
		delay time.Duration
		err   error
		pings int64 // in a minute, at most
	}{
		{name: "barely too slow", delay: 510 * time.Millisecond, pings: 95},
		{name: "slow", delay: 990 * time.Millisecond, pings: 54},
		{name: "silent", delay: time.Hour, pings: 48},
		{name: "down", err: errDown, pings: 240},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			b := runWithOpenCircuit(t, func(ctx context.Context, _ int64) error {
				select {
				case <-time.After(c.delay):
					return c.err
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			defer b.c.Close(context.Background())

			for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(10 * time.Millisecond) {
				if b.c.available() {
					t.Fatalf("%s: a call may go to the backend after %v", c.name, time.Since(start))
				}
			}
			synctest.Wait()
			if got := b.pings.Load(); got > c.pings {
				t.Errorf("%s: %d pings in a minute, want at most %d", c.name, got, c.pings)
			}
		})
	}
}
