package httplimit

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/budget"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/testkit"
)

// A scriptedDaemon has the methods of a daemon's client, and gives fixed responses.
type scriptedDaemon struct {
	take, hold, peek stint.Decision
	usage            stint.Usage
	usageErr         error
	duringHold       func()

	calls []string // of Hold, PeekN and Usage
}

func (d *scriptedDaemon) Take(context.Context, string, stint.Limit, int64) (stint.Decision, error) {
	return d.take, nil
}

func (d *scriptedDaemon) Hold(context.Context, string, stint.Limit, int64, time.Duration) (*stint.Hold, error) {
	d.calls = append(d.calls, "Hold")
	if d.duringHold != nil {
		d.duringHold()
	}
	return stint.NewHold(d.hold, stint.HoldID{}, d), nil
}

func (d *scriptedDaemon) PeekN(context.Context, string, stint.Limit, int64) (stint.Decision, error) {
	d.calls = append(d.calls, "PeekN")
	return d.peek, nil
}

func (d *scriptedDaemon) Usage(context.Context, string, stint.Limit) (stint.Usage, error) {
	d.calls = append(d.calls, "Usage")
	return d.usage, d.usageErr
}

func (d *scriptedDaemon) Charge(context.Context, string, stint.Limit, int64) (stint.Decision, error) {
	return stint.Decision{OK: true}, nil
}

func (d *scriptedDaemon) Settle(context.Context, stint.HoldID, int64) error { return nil }

// A scriptedWrapper is a scriptedDaemon that claims to wrap a node in this process.
type scriptedWrapper struct {
	*scriptedDaemon
	node *stint.Node
}

func (w scriptedWrapper) Unwrap() stint.Taker { return w.node }

// recordedBudgets adds a node's second check of a denial to a daemon's calls. That check can ask an owner or the store.
type recordedBudgets struct {
	budget.Node
	daemon *scriptedDaemon
}

func (b recordedBudgets) DeniedByHolds(ctx context.Context, limit, key string, n int64, source op.Source, covered bool) bool {
	b.daemon.calls = append(b.daemon.calls, "DeniedByHolds")
	return b.Node.DeniedByHolds(ctx, limit, key, n, source, covered)
}

func scriptedChecker(t *testing.T, taker stint.Taker) *Checker {
	t.Helper()
	checker, err := NewChecker(taker, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return checker
}

// Another request of the same key is in progress, and holds as much as the denied one needs: 100 of 1,000 events.
func TestRetryAfterOfADeniedHold(t *testing.T) {
	const long = time.Hour
	login, stream := Ask{Outcome: CountStatus(401)}, Ask{Outcome: ReportedCost()}
	exhausted := stint.Decision{RetryAfter: long}
	inDebt := stint.Usage{Quota: 1000, Used: 1001, Held: 100}
	for _, c := range []struct {
		name      string
		ask       Ask
		daemon    scriptedDaemon
		wrapsNode bool
		noUsage   bool
		want      time.Duration
		wantCalls []string // after the hold
	}{
		{name: "a ban", ask: login, daemon: scriptedDaemon{hold: stint.Decision{Banned: true, RetryAfter: long}}, want: long},
		{name: "above the capacity", ask: login, daemon: scriptedDaemon{hold: stint.Decision{RetryAfter: stint.Never}}, want: stint.Never},
		{name: "slots", ask: Ask{Limit: stint.Concurrent(100)}, daemon: scriptedDaemon{hold: exhausted}, want: long},
		{name: "a dry run", ask: Ask{Outcome: login.Outcome, DryRun: true}, daemon: scriptedDaemon{hold: exhausted}, want: long},

		// A guesser's denials must cost no further calls.
		{name: "a login", ask: login, daemon: scriptedDaemon{hold: exhausted}, want: time.Second},
		{name: "a login at a node", ask: login, daemon: scriptedDaemon{hold: exhausted}, wrapsNode: true, want: time.Second},

		{
			name: "a stream whose wait is short", ask: stream,
			daemon: scriptedDaemon{hold: stint.Decision{RetryAfter: maxRealRetry}}, want: maxRealRetry,
		},
		{
			name: "a stream that fits once the other ends", ask: stream,
			daemon: scriptedDaemon{hold: exhausted, usage: stint.Usage{Quota: 1000, Used: 1000, Held: 100}},
			want:   time.Second, wantCalls: []string{"Usage"},
		},
		{
			name: "a stream in debt", ask: stream, daemon: scriptedDaemon{hold: exhausted, usage: inDebt},
			want: long, wantCalls: []string{"Usage"},
		},
		{
			name: "events remain, so there is no debt", ask: stream,
			daemon: scriptedDaemon{hold: stint.Decision{Remaining: 1, RetryAfter: long}}, want: time.Second,
		},
		{name: "the taker has no Usage", ask: stream, daemon: scriptedDaemon{hold: exhausted}, noUsage: true, want: time.Second},
		{
			name: "Usage fails", ask: stream, daemon: scriptedDaemon{hold: exhausted, usage: inDebt, usageErr: errors.New("timeout")},
			want: time.Second, wantCalls: []string{"Usage"},
		},
		{
			name: "the daemon does not see the hold", ask: stream,
			daemon: scriptedDaemon{hold: exhausted, usage: stint.Usage{Quota: 1000, Used: 1000}},
			want:   time.Second, wantCalls: []string{"Usage"},
		},

		// Only a daemon shortens a wait to a second.
		{
			name: "a second from the daemon", ask: stream,
			daemon: scriptedDaemon{hold: stint.Decision{RetryAfter: time.Second}, peek: stint.Decision{RetryAfter: time.Minute}},
			want:   time.Minute, wantCalls: []string{"PeekN"},
		},
		{
			name: "a second from a failure policy", ask: stream,
			daemon: scriptedDaemon{hold: stint.Decision{RetryAfter: time.Second, Source: stint.SourceFallback}}, want: time.Second,
		},
		{
			name: "a second from a node", ask: stream, wrapsNode: true,
			daemon: scriptedDaemon{hold: stint.Decision{RetryAfter: time.Second}}, want: time.Second,
		},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			daemon := &scriptedDaemon{hold: stint.Decision{OK: true}}
			var taker stint.Taker = daemon
			if c.wrapsNode {
				taker = scriptedWrapper{daemon, alone(t)}
			}
			if c.noUsage {
				taker = struct {
					*scriptedDaemon
					Usage bool // hides the method
				}{scriptedDaemon: daemon}
			}
			checker := scriptedChecker(t, taker)
			if c.wrapsNode {
				checker.m.budgets = recordedBudgets{checker.m.budgets, daemon}
			}
			ask := c.ask
			ask.Key, ask.N = "ann", 100
			if ask.Outcome != nil {
				ask.Limit = stint.PerDay(1000)
			}
			defer checker.BeginAsks(t.Context(), []Ask{ask}).Abandon()

			*daemon = c.daemon
			a := checker.BeginAsks(t.Context(), []Ask{ask})
			defer a.Abandon()
			if got := a.Verdict().Rulings[0].RetryAfter; got != c.want {
				t.Errorf("%s: RetryAfter is %v, want %v", c.name, got, c.want)
			}
			if got := daemon.calls[1:]; !slices.Equal(got, c.wantCalls) {
				t.Errorf("%s: the hold was followed by %v, want %v", c.name, got, c.wantCalls)
			}
		})
	}
}

// Only a hold's denial can start a ban, and counts in the metrics.
func TestBudgetWithoutHoldIsDeniedByAHold(t *testing.T) {
	for _, c := range []struct {
		peek    stint.Decision
		allowed bool
	}{
		{peek: stint.Decision{OK: true, Remaining: 2}, allowed: true},
		{peek: stint.Decision{OK: true, Remaining: 1}},
		{peek: stint.Decision{Banned: true, Remaining: 2, RetryAfter: time.Second}},
	} {
		daemon := &scriptedDaemon{take: c.peek, hold: stint.Decision{RetryAfter: time.Second}}
		ask := Ask{Limit: stint.PerHour(5), Key: "ann", N: 2, Outcome: CountStatus(404).WithoutHold()}
		a := scriptedChecker(t, daemon).BeginAsks(t.Context(), []Ask{ask})
		if allowed, held := a.Wait(), slices.Contains(daemon.calls, "Hold"); allowed != c.allowed || held == c.allowed {
			t.Errorf("after the peek %+v: allowed = %t, with the calls %v", c.peek, allowed, daemon.calls)
		}
		a.Abandon()
	}
}

// The budget refills between the peek and the hold.
func TestClientThatLeavesDuringABudgetCheckIsNotServed(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	daemon := &scriptedDaemon{take: stint.Decision{OK: true}, hold: stint.Decision{OK: true}, duringHold: leave}
	ask := Ask{Limit: stint.PerHour(5), Key: "ann", Outcome: CountStatus(404).WithoutHold()}
	a := scriptedChecker(t, daemon).BeginAsks(ctx, []Ask{ask})
	defer a.Abandon()
	if a.Wait() || !errors.Is(a.Verdict().Err, context.Canceled) {
		t.Errorf("got the verdict %+v, want the context's error", a.Verdict())
	}
}
