package httplimit

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// streamFor admits a request of ann with an estimate of 600 under l, calls during, and ends the request.
func streamFor(r *nodetest.Rig, node *stint.Node, l stint.Limit, during func()) {
	a := scriptedChecker(r.T, node).BeginAsks(r.Context(), []Ask{{Limit: l, Key: "ann", N: 600, Outcome: ReportedCost()}})
	defer a.Abandon()
	if !a.Wait() {
		r.Fatalf("the stream was denied: %+v", a.Verdict())
	}
	during()
}

// The key is in debt when the estimate is renewed, so an ordinary hold would be denied.
func TestEstimateIsRenewedUnderTheOverrideOfAnUnlimitedLimit(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, tokens := r.Standalone(), stint.Unlimited().WithName("tokens")
		if err := node.SetOverride(r.Context(), "ann", tokens, stint.PerDay(1000), time.Time{}); err != nil {
			r.Fatal(err)
		}
		streamFor(r, node, tokens, func() {
			node.Charge(r.Context(), "ann", tokens, 2000)
			time.Sleep(11 * time.Minute)
			if held := node.Held("ann", tokens); held != 600 {
				r.Errorf("%d events are held, want 600", held)
			}
		})
	})
}

// After SetLimit, the node enforces the strict definition even for an Ask that still has the previous one.
func TestEstimateOfAStrictLimitIsRenewedInTheStore(t *testing.T) {
	tokens := stint.PerDay(1000).WithName("tokens")
	strict := tokens.WithMode(stint.Strict)
	for _, asked := range []stint.Limit{strict, tokens} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			holds := 0
			cfg := stint.Config{Name: "alone", Logger: slog.New(slog.DiscardHandler)}
			cfg.Strict = &nodetest.Store{Intercept: func(c nodetest.Call, next func() error) error {
				if len(c.Asks) > 0 && c.Asks[0].Verb == stint.StoreHold {
					holds++
				}
				return next()
			}}
			node := r.Open(cfg)
			if asked != strict { // otherwise the Ask defines the limit
				node.Limiter(asked)
				if err := node.SetLimit(strict); err != nil {
					r.Fatal(err)
				}
			}
			streamFor(r, node, asked, func() { time.Sleep(11 * time.Minute) })
			if holds != 2 {
				r.Errorf("asked in mode %v: the store got %d holds, want the first and its renewal", asked.Mode, holds)
			}
		})
	}
}
