package httplimit

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// serveWithOutcome returns the admission of a served request of "ann", with an estimate of 100 of lateTokens.
func serveWithOutcome(ctx context.Context, t *testing.T, taker stint.Taker, outcome *Outcome, dryRun bool) *Admission {
	t.Helper()
	checker, err := NewChecker(taker, Options{DryRun: dryRun, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	a := checker.BeginAsks(ctx, []Ask{{Limit: lateTokens, Key: "ann", N: 100, Outcome: outcome}})
	if !a.Wait() {
		t.Fatal("the request was denied")
	}
	return a
}

func TestReportedCostResetsOnTheWrittenStatus(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node, status := alone(t), http.StatusUnauthorized
		h := Must(node, lateOptions(ReportedCost().ResetOn(http.StatusOK)))(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		get(h, "X-User", "ann")
		checkTokens(t, node, "ann", 100)

		status = http.StatusOK
		get(h, "X-User", "ann")
		checkTokens(t, node, "ann", 0)
	})
}

// nodeWithBrokenHold is a node whose holds fail.
type nodeWithBrokenHold struct{ *stint.Node }

func (nodeWithBrokenHold) Hold(context.Context, string, stint.Limit, int64, time.Duration) (*stint.Hold, error) {
	return nil, errors.New("the daemon is down")
}

func TestSuccessResetsUnlessTheLimitWouldHaveDeniedIt(t *testing.T) {
	for name, tt := range map[string]struct {
		dryRun, holdFails bool
		before, want      int64
	}{
		"allowed":         {before: 500},
		"failed open":     {holdFails: true, before: 500},
		"allowed dry run": {dryRun: true, before: 500},
		"denied dry run":  {dryRun: true, before: lateTokens.Events, want: lateTokens.Events},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				node := alone(t)
				if _, err := node.Charge(t.Context(), "ann", lateTokens, tt.before); err != nil {
					t.Fatal(err)
				}
				var taker stint.Taker = node
				if tt.holdFails {
					taker = nodeWithBrokenHold{node}
				}
				failures := CountStatus(http.StatusUnauthorized).ResetOn(http.StatusOK)
				serveWithOutcome(t.Context(), t, taker, failures, tt.dryRun).Finish(http.StatusOK)
				checkTokens(t, node, "ann", tt.want)
			})
		})
	}
}

func TestOnlyAPanicRefundsAnAbandonedRequest(t *testing.T) {
	successes := CountIf(func(status int) bool { return status < http.StatusInternalServerError })
	for name, tt := range map[string]struct {
		admit, clientLeft bool
		want              int64
	}{
		"panic":                {},
		"client has left":      {clientLeft: true, want: 100},
		"Admit without Finish": {admit: true, want: 100},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				node := alone(t)
				checker, err := NewChecker(node, lateOptions(successes))
				if err != nil {
					t.Fatal(err)
				}
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				r := httptest.NewRequestWithContext(ctx, "GET", "/", nil)
				r.Header.Set("X-User", "ann")

				var a *Admission
				if tt.admit {
					a, _ = checker.Admit(httptest.NewRecorder(), r, "")
				} else {
					a = checker.BeginHTTP(httptest.NewRecorder(), r)
					a.Wait()
				}
				if tt.clientLeft {
					leave()
				}
				a.Abandon()
				checkTokens(t, node, "ann", tt.want)
			})
		})
	}
}

// errCountingContext counts the calls of Err.
type errCountingContext struct {
	context.Context
	calls int
}

func (c *errCountingContext) Err() error {
	c.calls++
	return c.Context.Err()
}

// Every request defers Abandon, so it must do little unless it has a cost to decide.
func TestAbandonLeavesTheContextAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		outcome  *Outcome
		finished bool
	}{
		"no outcome":   {},
		"after Finish": {outcome: CountStatus(http.StatusOK), finished: true},
	} {
		ctx := &errCountingContext{Context: context.Background()}
		a := serveWithOutcome(ctx, t, alone(t), tt.outcome, false)
		if tt.finished {
			a.Finish(http.StatusOK)
		}
		ctx.calls = 0
		a.Abandon()
		if ctx.calls > 0 {
			t.Errorf("%s: Abandon has read the context", name)
		}
	}
}

func TestExpectStatusReleasesOnlyWhatTheStatusWouldRefund(t *testing.T) {
	for name, tt := range map[string]struct {
		outcome *Outcome
		want    int64
	}{
		"failures":      {CountStatus(http.StatusUnauthorized), 0},
		"successes":     {CountStatus(http.StatusOK), 100},
		"reported cost": {ReportedCost(), 100},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				node := alone(t)
				a := serveWithOutcome(t.Context(), t, node, tt.outcome, false)
				defer a.Abandon()
				ExpectStatus(a.Context(t.Context()), t.Context(), http.StatusOK)
				checkTokens(t, node, "ann", tt.want)
			})
		})
	}
}
