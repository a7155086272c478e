package httplimit

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

func TestDryRunDoesNotWaitForSlots(t *testing.T) {
	withSlotQueue(t, func(q slotQueue) {
		q.holdAll(q.slot)
		q.slot.DryRun = true
		start := time.Now()
		if resp := get(q.service(q.node), "User", "ann"); resp.StatusCode != http.StatusOK || time.Since(start) > 0 {
			q.Errorf("got %s after %v, want 200 at once", resp.Status, time.Since(start))
		}
	})
}

func TestSlotWaitWithoutAHolderSkipsTheLimit(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		defaultLog(t)
		checker, err := NewChecker(takerFunc(alone(t).Take), Options{SlotWait: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		a := checker.BeginAsks(t.Context(), []Ask{{Limit: stint.Concurrent(1), Key: "ann"}})
		defer a.Abandon()
		if !a.Wait() || !errors.Is(a.Verdict().Err, errNoHolder) || time.Since(start) > 0 {
			t.Errorf("got %+v after %v, want to fail open at once", a.Verdict(), time.Since(start))
		}
	})
}

// A slowHolder takes a second and a half to respond to a hold.
type slowHolder struct{ *stint.Node }

func (n slowHolder) Hold(ctx context.Context, key string, l stint.Limit, events int64, ttl time.Duration) (*stint.Hold, error) {
	defer time.Sleep(1500 * time.Millisecond)
	return n.Node.Hold(ctx, key, l, events, ttl)
}

// The request queues at 1.5 s, and may wait until 3.5 s. Its third hold is granted at about 3 s, and arrives at 4.5 s.
// If the request were denied then, nobody would release the slot.
func TestSlotGrantedAsTheWaitEndsIsUsed(t *testing.T) {
	withSlotQueue(t, func(q slotQueue) {
		occupied, _ := q.node.Hold(q.Context(), "ann", q.slot.Limit, 1, time.Minute)
		time.AfterFunc(2*time.Second, func() { occupied.Release(q.Context()) })
		resp := get(q.service(slowHolder{q.node}), "User", "ann")
		if held := q.node.Held("ann", q.slot.Limit); resp.StatusCode != http.StatusOK || held != 0 {
			q.Errorf("got %s, and %d slots stay occupied", resp.Status, held)
		}
	})
}

// A failingReleaser grants and renews holds, but fails to end them.
type failingReleaser struct {
	*stint.Node
	err error
}

func (n failingReleaser) Hold(ctx context.Context, key string, l stint.Limit, events int64, ttl time.Duration) (*stint.Hold, error) {
	h, err := n.Node.Hold(ctx, key, l, events, ttl)
	if err != nil {
		return nil, err
	}
	return stint.NewHold(h.Decision, h.ID(), n), nil
}

func (n failingReleaser) Settle(context.Context, stint.HoldID, int64) error { return n.err }

func TestFailedReleaseIsLoggedUnlessTheSlotMayHaveExpired(t *testing.T) {
	for _, c := range []struct {
		err    error
		work   time.Duration
		logged bool
	}{
		{err: stint.ErrNoHold, work: slotTTL},
		{err: stint.ErrNoHold, work: slotTTL - 1, logged: true},
		{err: errors.New("connection refused"), work: slotTTL, logged: true},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			var log strings.Builder
			limited := Must(failingReleaser{alone(t), c.err}, Options{
				Rules: []Rule{{Limit: stint.Concurrent(1)}}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			})
			get(limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(c.work) })))
			if logged := strings.Contains(log.String(), c.err.Error()); logged != c.logged {
				t.Errorf("%q after %v: got the log %q", c.err, c.work, &log)
			}
		})
	}
}

// Finding the queue of an unnamed limit allocates its text.
func TestReleaseLooksForNoQueueThatCannotExist(t *testing.T) {
	node := alone(t)
	r := &Ruling{base: stint.Concurrent(1), hold: &requestHold{releaseSlots: func(context.Context) error { return nil }}}
	for name, m := range map[string]*limiter{
		"without SlotWait": {taker: remoteNode{node}},
		"on a node":        {taker: node, node: node, SlotWait: time.Second},
	} {
		if allocs := testing.AllocsPerRun(10, func() { m.releaseSlots(t.Context(), r) }); allocs > 0 {
			t.Errorf("%s: a release makes %v allocations", name, allocs)
		}
	}
}
