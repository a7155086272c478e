package httplimit

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

var lateTokens = stint.PerDay(100_000).WithName("tokens")

// lateOptions has one rule with an estimate of 100.
func lateOptions(outcome *Outcome) Options {
	return Options{Rules: []Rule{{Limit: lateTokens, Key: Header("X-User"), Outcome: outcome, Cost: func(*http.Request) int64 { return 100 }}}}
}

func checkTokens(t *testing.T, node *stint.Node, user string, want int64) {
	t.Helper()
	if got := lateTokens.Events - node.PeekN(user, lateTokens, 0).Remaining; got != want {
		t.Errorf("%s has used %d tokens, want %d", user, got, want)
	}
}

func TestCostCountsAfterTimeout(t *testing.T) {
	for name, tt := range map[string]struct {
		outcome       *Outcome
		before, after []int64 // the timeout
		want          int64
	}{
		"above the estimate": {outcome: ReportedCost(), after: []int64{5000}, want: 5000},
		"below the estimate": {outcome: ReportedCost(), after: []int64{30}, want: 30},
		"running total":      {outcome: ReportedCost(), before: []int64{200}, after: []int64{300, 400, 400}, want: 400},
		"without a hold":     {outcome: ReportedCost().WithoutHold(), after: []int64{5000}, want: 5000},
		"no report":          {outcome: ReportedCost(), want: 100},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				node := alone(t)
				h := Must(node, lateOptions(tt.outcome))(http.TimeoutHandler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					if r.Header.Get("X-User") == "bob" {
						SetCost(r.Context(), 7)
						return
					}
					for _, n := range tt.before {
						SetCost(r.Context(), n)
					}
					time.Sleep(150 * time.Millisecond)
					for _, n := range tt.after {
						SetCost(r.Context(), n)
					}
				}), 100*time.Millisecond, ""))

				if got := get(h, "X-User", "ann").StatusCode; got != http.StatusServiceUnavailable {
					t.Fatalf("got %d, want a timeout", got)
				}
				get(h, "X-User", "bob")
				time.Sleep(100 * time.Millisecond)
				checkTokens(t, node, "ann", tt.want)
				checkTokens(t, node, "bob", 7)
			})
		})
	}
}

func TestLateCostAfterTheNodeHasClosed(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := alone(t)
		var ctx context.Context
		get(Must(node, lateOptions(ReportedCost()))(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { ctx = r.Context() })), "X-User", "ann")
		if err := node.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		SetCost(ctx, 5000) // neither panics nor blocks
		SetCost(ctx, 10)
	})
}

// A background job inherits the context of the request that has started it, and sends a request of its own.
func TestLaterRequestLeavesTheCostOfAnEndedOne(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := alone(t)
		ctx, cost := context.Background(), int64(5000)
		h := Must(node, lateOptions(ReportedCost()))(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			ctx = r.Context()
			SetCost(ctx, cost)
		}))
		get(h, "X-User", "ann")

		cost = 20
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		r.Header.Set("X-User", "ann")
		h.ServeHTTP(httptest.NewRecorder(), r)
		checkTokens(t, node, "ann", 5020)
	})
}

func TestDeniedRequestHasNoLateCost(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := alone(t)
		options := lateOptions(ReportedCost())
		options.Rules = append(options.Rules, Rule{Limit: stint.Blocked().WithName("closed")})
		checker, err := NewChecker(node, options)
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("X-User", "ann")
		a, ok := checker.Admit(httptest.NewRecorder(), r, "")
		if ok {
			t.Fatal("the request was allowed")
		}
		a.SetCost(5000)
		checkTokens(t, node, "ann", 0)
	})
}
