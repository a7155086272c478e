package httplimit

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// answeringTaker returns d and err for every take.
func answeringTaker(d stint.Decision, err error) takerFunc {
	return func(context.Context, string, stint.Limit, int64) (stint.Decision, error) { return d, err }
}

// An interceptedNode calls before ahead of each single take or hold, which fails if that returns an error.
type interceptedNode struct {
	*stint.Node
	before func(limit string) error
}

func (n *interceptedNode) Take(ctx context.Context, key string, l stint.Limit, events int64) (stint.Decision, error) {
	if err := n.before(l.Name); err != nil {
		return stint.Decision{}, err
	}
	return n.Node.Take(ctx, key, l, events)
}

func (n *interceptedNode) Hold(ctx context.Context, key string, l stint.Limit, events int64, ttl time.Duration) (*stint.Hold, error) {
	if err := n.before(l.Name); err != nil {
		return nil, err
	}
	return n.Node.Hold(ctx, key, l, events, ttl)
}

// failingLimit returns a taker for which the limit with the given name fails with err.
func failingLimit(node *stint.Node, name string, err error) *interceptedNode {
	return &interceptedNode{Node: node, before: func(limit string) error {
		if limit == name {
			return err
		}
		return nil
	}}
}

func TestErrorOfOneHoldLeavesOtherLimitsEnforced(t *testing.T) {
	for name, taker := range map[string]func(*stint.Node) stint.Taker{
		"hold required":  func(n *stint.Node) stint.Taker { return failingLimit(n, "broken", stint.ErrHoldRequired) },
		"too many holds": func(n *stint.Node) stint.Taker { return failingLimit(n, "broken", stint.ErrTooManyHolds) },
		"no Hold method": func(n *stint.Node) stint.Taker { return takerFunc(n.Take) },
	} {
		withSite(t, func(s *site) {
			h, _ := stand(s.T, taker(s.node), Options{Logger: slog.New(slog.DiscardHandler), Choose: func(*http.Request, []Ask) []Ask {
				return []Ask{{Limit: limit(t, "broken", "9/h"), Key: "k", Outcome: ReportedCost()}, {Limit: limit(t, "api", "1/h"), Key: "k"}}
			}})
			if got := []int{get(h).StatusCode, get(h).StatusCode}; !slices.Equal(got, []int{200, 429}) {
				s.Errorf("%s: got %v, want [200 429]", name, got)
			}
		})
	}
}

func TestErrorOutranksAnAllowingDecision(t *testing.T) {
	taker := answeringTaker(stint.Decision{OK: true}, io.ErrUnexpectedEOF)
	h, _ := stand(t, taker, Options{Failed: FailClosed, Logger: slog.New(slog.DiscardHandler), Rules: []Rule{{Limit: stint.PerHour(5)}}})
	if got := get(h).StatusCode; got != http.StatusServiceUnavailable {
		t.Errorf("got %d, want 503", got)
	}
}

func TestDryRunCountsAFailedRequestOnlyIfItIsServed(t *testing.T) {
	for failed, want := range map[Failed]int64{FailOpen: 1, FailClosed: 0} {
		withSite(t, func(s *site) {
			trial := limit(t, "trial", "5/h")
			h, _ := stand(s.T, failingLimit(s.node, "broken", io.ErrUnexpectedEOF), Options{
				Failed: failed, Logger: slog.New(slog.DiscardHandler),
				Rules: []Rule{{Limit: limit(t, "broken", "5/h")}, {Limit: trial, DryRun: true}},
			})
			get(h)
			expectUsed(s.T, s.node, trial, want)
		})
	}
}

// The failure's verdict must not be reused for a later request.
func TestFailedHandlerMayKeepItsVerdict(t *testing.T) {
	kept := &served{}
	h, _ := stand(t, answeringTaker(stint.Decision{}, io.ErrUnexpectedEOF), Options{
		Failed: FailClosed, FailedHandler: kept, Logger: slog.New(slog.DiscardHandler), Rules: []Rule{{Limit: stint.PerHour(5)}},
	})
	if get(h); kept.last.Err != io.ErrUnexpectedEOF {
		t.Errorf("after the request, its verdict is %+v", kept.last)
	}
}

// Remembering a denial allocates, and can replace that of a key whose order of limits depends on it.
func TestDenialIsRememberedOnlyBesideAHold(t *testing.T) {
	for outcome, want := range map[*Outcome]bool{nil: false, ReportedCost(): true} {
		withSite(t, func(s *site) {
			c := checkerWith(s, Options{Rules: []Rule{{Limit: limit(t, "rate", "1/h")}, {Limit: limit(t, "other", "9/h"), Outcome: outcome}}})
			s.node.Take(s.Context(), "192.0.2.1", limit(t, "rate", "1/h"), 1)
			denied := beginOverHTTP(s.Context(), c).Verdict().Refused()
			if got := c.m.denials.find(denied) != nil; got != want {
				s.Errorf("with the outcome %v: remembered is %v, want %v", outcome, got, want)
			}
		})
	}
}

// The taker is no node, so the second estimate is checked with a hold instead of a peek.
func TestLaterEstimateGetsADecisionOnlyIfItDenies(t *testing.T) {
	first, second := limit(t, "first", "1/min"), limit(t, "second", "1/h")
	for name, tt := range map[string]struct {
		used int64
		err  error
		want bool
	}{
		"spent":           {used: 1, want: true},
		"unused":          {},
		"the check fails": {err: io.ErrUnexpectedEOF},
	} {
		withSite(t, func(s *site) {
			c := checkerOver(s.T, failingLimit(s.node, "second", tt.err), Options{Rules: []Rule{
				{Limit: first, Outcome: CountStatus(401)},
				{Limit: second, Outcome: CountStatus(401)},
			}})
			s.node.Take(s.Context(), "192.0.2.1", first, 1)
			s.node.Take(s.Context(), "192.0.2.1", second, tt.used)
			if got := beginOverHTTP(s.Context(), c).Verdict().Rulings[1].decided; got != tt.want {
				s.Errorf("%s: decided is %v, want %v", name, got, tt.want)
			}
		})
	}
}

// The rate has denied the last request, so it goes before the estimate. After a reset, that guess is wrong.
func TestEarlyTakeCountsOnlyIfTheRequestIsServed(t *testing.T) {
	for name, tt := range map[string]struct {
		err    error // of the estimate's check
		leaves bool  // the client does so during that check
		served int
	}{
		"the check fails open":            {err: io.ErrUnexpectedEOF, served: 1},
		"the client leaves":               {leaves: true, served: 1},
		"the client leaves, and it fails": {err: context.Canceled, leaves: true},
	} {
		withSite(t, func(s *site) {
			rate := limit(t, "rate", "1/h")
			taker := failingLimit(s.node, "", nil)
			h, handler := stand(s.T, taker, Options{Logger: slog.New(slog.DiscardHandler), Rules: []Rule{
				{Limit: rate},
				{Limit: limit(t, "failures", "9/h"), Outcome: CountStatus(401).WithoutHold()},
			}})
			s.node.Take(s.Context(), "192.0.2.1", rate, 1)
			get(h)
			s.node.Reset(s.Context(), "192.0.2.1", rate)

			ctx, leave := context.WithCancel(s.Context())
			defer leave()
			taker.before = func(limit string) error {
				if limit != "failures" {
					return nil
				}
				expectUsed(s.T, s.node, rate, 1)
				if tt.leaves {
					leave()
				}
				return tt.err
			}
			if h.ServeHTTP(httptest.NewRecorder(), request().WithContext(ctx)); handler.n != tt.served {
				s.Errorf("%s: the handler ran %d times, want %d", name, handler.n, tt.served)
			}
			expectUsed(s.T, s.node, rate, int64(tt.served))
		})
	}
}

func TestFailedHandlerGetsNoAllowedRequest(t *testing.T) {
	h, handler := stand(t, alone(t), Options{Verdicts: true, FailedHandler: http.NotFoundHandler(), Rules: []Rule{{Limit: stint.PerHour(5)}}})
	if got := get(h).StatusCode; got != http.StatusOK || handler.n != 1 {
		t.Errorf("got %d, and the handler ran %d times; want 200 and 1", got, handler.n)
	}
}

func TestDenialByAPolicyIsAnOutageOnlyIfItFailsClosed(t *testing.T) {
	taker := answeringTaker(stint.Decision{Source: stint.SourceFallback, RetryAfter: time.Second}, nil)
	for text, want := range map[string]bool{"5/h mode=strict on_failure=closed": true, "5/h mode=strict": false} {
		c := checkerOver(t, taker, Options{Rules: []Rule{{Limit: limit(t, "api", text)}}})
		if got := beginOverHTTP(t.Context(), c).Verdict().Refused().outage; got != want {
			t.Errorf("%s: outage is %v, want %v", text, got, want)
		}
	}
}
