package strict_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// syncBuffer is a log that many write to.
type syncBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

// take empties the log.
func (b *syncBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	text := b.String()
	b.Reset()
	return text
}

// case 16: whatever ails the store, nobody gets an error, one line is logged for each cause
// and change of state, failures are counted by cause, and it ends by itself.
func TestStrictBreaker(t *testing.T) {
	for c := stint.CauseOther; c <= stint.CauseScript; c++ {
		t.Run(c.String(), func(t *testing.T) {
			var log syncBuffer
			withStore(t, 1, func(r *strictRig) {
				n, d, l := r.nodes[0], r.doors[0], stint.PerDay(10_000).WithAlgorithm(stint.SlidingLog).WithName("api").WithMode(stint.Strict)
				n.Allow("ann", l)
				d.shut(c)
				for i := range 20 {
					start := time.Now()
					if d := n.Allow("ann", l); !d.OK || d.Source != stint.SourceFallback {
						t.Errorf("got %+v", d)
					}
					if took := time.Since(start); took > 50*time.Millisecond || i >= 5 && took != 0 {
						t.Errorf("take %d took %v", i, took)
					}
				}
				s := n.Stats().Strict
				if !s.Away || s.Failures[c] < 5 {
					t.Errorf("got %+v, want it away after 5 failures", s)
				}
				time.Sleep(10 * time.Second)
				if got := d.asked(); got < 2 || got > 7 { // once, five times in vain, and a push that was under way
					t.Errorf("it was asked %d times, want 7 at most", got)
				}
				if got := d.pings.Load(); got < 7 || got > 43 {
					t.Errorf("it was tried %d times in 10 s", got)
				}
				text := log.take()
				if got := strings.Count(text, "cause="+c.String()); got != 2 || strings.Count(text, "\n") != 2 {
					t.Errorf("got the log %q, want a line for the cause and one for the state", text)
				}
				d.open()
				start := time.Now()
				r.Eventually(2*time.Second, "strict again, and told, without a take", func() bool { s := n.Stats().Strict; return !s.Away && s.Owed == 0 })
				if d := n.Allow("ann", l); d.Source != stint.SourceStrict || d.Remaining != 10_000-22 {
					t.Errorf("got %+v after %v, want the store to know of all 22", d, time.Since(start))
				}
				time.Sleep(2 * time.Second)
				if text := log.take(); !strings.Contains(text, "answers again") || strings.Count(text, "\n") != 1 {
					t.Errorf("got the log %q, want that it is back", text)
				}
			}, func(cfg *stint.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		})
	}
}

// A store that answers probes and fails takes is asked once a probe, and fills no log.
func TestStrictFlapping(t *testing.T) {
	var log syncBuffer
	withStore(t, 1, func(r *strictRig) {
		n, d, l := r.nodes[0], r.doors[0], stint.PerHour(1000).WithName("api").WithMode(stint.Strict)
		d.shut(stint.CauseMemory)
		d.well.Store(true)
		for range 2000 {
			n.Allow("ann", l)
			time.Sleep(10 * time.Millisecond)
		}
		if text := log.take(); strings.Count(text, "\n") != 2 {
			t.Errorf("got the log %.900q in 20 s", text)
		}
		if got := d.asked(); got < 10 || got > 5+2*20*4 {
			t.Errorf("it was asked %d times in 20 s, want once or twice a probe", got)
		}
	}, func(cfg *stint.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
}

// Now and then a failure is not enough to give the store up.
func TestStrictSomeFailures(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, d, l := r.nodes[0], r.doors[0], stint.PerHour(1000).WithName("api").WithMode(stint.Strict)
		for i := range 50 {
			if d.open(); i%3 > 0 {
				d.shut(stint.CauseMoved)
			}
			n.Allow("ann", l)
		}
		if s := n.Stats().Strict; s.Away || s.Failures[stint.CauseMoved] < 33 {
			t.Errorf("got %+v", s)
		}
		d.open()
		if d := n.Allow("ann", l); d.Source != stint.SourceStrict || d.Remaining != 1000-51 {
			t.Errorf("got %+v, want all 51 charged", d)
		}
	})
}

// A refusal that is due to the store says when it is tried again.
func TestStrictClosedRetry(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, d := r.nodes[0], r.doors[0]
		l := stint.PerHour(10).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailClosed)
		d.shut(stint.CauseRefused)
		for range 10 {
			if d := n.Allow("ann", l); d.OK || d.RetryAfter < 50*time.Millisecond || d.RetryAfter > 250*time.Millisecond {
				t.Errorf("got %+v", d)
			}
		}
		d.open()
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if err := n.Wait(ctx, "ann", l, 1); err != nil {
			t.Errorf("waiting for the store: %v", err)
		}
		if got := r.store.used(l, "ann"); got != 1 {
			t.Errorf("the store counts %d, want 1", got)
		}
	})
}

// A take without the store allocates nothing.
func TestStrictFallbackAllocatesNothing(t *testing.T) {
	for _, choice := range []stint.Failure{stint.FailPeers, stint.FailLocal, stint.FailOpen, stint.FailClosed} {
		withStore(t, 2, func(r *strictRig) {
			n, l := r.nodes[0], stint.PerHour(1<<40).WithName("api").WithMode(stint.Strict).WithOnFailure(choice)
			lim, ctx := n.Limiter(l), context.Background()
			r.shut(stint.CauseRefused)
			for range 10 {
				lim.Allow("ann")
			}
			if got := testing.AllocsPerRun(100, func() { lim.Allow("ann"); lim.Take(ctx, "ann", 1); lim.Peek("ann") }); got > 0 {
				t.Errorf("%v: %v allocations", choice, got)
			}
		})
	}
}

// The latency of what the store answered is a histogram.
func TestStrictLatency(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, d, l := r.nodes[0], r.doors[0], stint.PerHour(10).WithName("api").WithMode(stint.Strict)
		for _, delay := range []time.Duration{0, 3 * time.Millisecond, 20 * time.Millisecond} {
			d.delay.Store(int64(delay))
			n.Allow("ann", l)
		}
		s := n.Stats().Strict
		var got []string
		last := int64(0)
		for _, b := range s.Latency {
			if b.Count != last {
				got = append(got, fmt.Sprint(b.UpTo, " ", b.Count))
			}
			last = b.Count
		}
		if fmt.Sprint(got) != "[100µs 1 5ms 2 25ms 3]" || s.LatencySum != 23*time.Millisecond {
			t.Errorf("got %q, %v in all", got, s.LatencySum)
		}
		if b := s.Latency[len(s.Latency)-1]; b.UpTo != stint.Never || b.Count != 3 {
			t.Errorf("got the last bucket %+v", b)
		}
	})
}

// spoiled is a store that has something else where it would count the key bad, or any hold.
type spoiled struct{ *door }

var errSpoiled = &stint.StoreError{Cause: stint.CauseKey, Err: errors.New("WRONGTYPE")}

func (s spoiled) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	if slices.ContainsFunc(asks, func(a stint.StoreAsk) bool { return a.Key == "bad" }) {
		return errSpoiled
	}
	return s.door.Decide(ctx, asks, into)
}

func (s spoiled) Settle(context.Context, stint.HoldID, int64) error { return errSpoiled }

// One key that the store cannot count leaves it the others. *What was owed of that key was told
// ten times a second, in vain, and a node that asked little else took the store for away; after a
// hold that could not be settled, nothing was told any more.*
func TestStrictKeyThatIsSpoiled(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		store := newFakeStore()
		n := r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, Strict: spoiled{&door{fakeStore: store}}})
		l := stint.PerDay(10_000).WithName("api").WithMode(stint.Strict).WithAlgorithm(stint.FixedWindow)
		if d := n.Allow("bad", l); !d.OK || d.Source != stint.SourceFallback {
			t.Errorf("got %+v", d)
		}
		h, err := n.Hold(bg, "bob", l, 5, time.Hour)
		if err != nil || !h.OK {
			t.Fatalf("got %+v, %v", h, err)
		}
		_ = h.Settle(bg, 1)
		for range 20 {
			time.Sleep(1100 * time.Millisecond)
			if d := n.Allow("ann", l); !d.OK || d.Source != stint.SourceStrict {
				t.Errorf("got %+v", d)
			}
		}
		near := l.WithName("near").WithNear(0.5)
		n.AllowN("ann", near, 7)
		r.Sync()
		if got := store.used(near, "ann"); got != 7 {
			t.Errorf("the store counts %d, want to be told of 7", got)
		}
	})
}
