package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// failingSlots is a store that supports concurrency limits.
type failingSlots struct{ *nodetest.Store }

func (s failingSlots) Renew(ctx context.Context, _ stint.HoldID, _ time.Duration) error {
	return s.Ping(ctx)
}

func nodeInOutage(t *testing.T, limits ...stint.Limit) *stint.Node {
	node, err := stint.Open(stint.Config{Strict: failingSlots{nodetest.FailingStore(errors.New("down"))}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(nodetest.Canceled()) })
	for _, l := range limits {
		node.Limiter(l)
	}
	return node
}

// A denial blames the limiter exactly if a policy has failed closed, whether that is the limit's or the client's.
func TestReasonOfADenialInAnOutage(t *testing.T) {
	quota, slots := stint.PerDay(1).WithName("quota"), stint.Concurrent(1).WithName("slots")
	other := stint.PerDay(9).WithName("other")
	connect := func(t *testing.T, daemon http.Handler, cfg client.Config) *client.Client {
		server := httptest.NewServer(daemon)
		t.Cleanup(server.Close)
		cfg.URL, cfg.Timeout = server.URL, time.Minute
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	down := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })

	for kind, rules := range map[string][]httplimit.Rule{
		"a take":    {{Limit: quota}},
		"two takes": {{Limit: other}, {Limit: quota}},
		"a hold":    {{Limit: quota, Outcome: httplimit.ReportedCost()}},
		"a slot":    {{Limit: slots}},
	} {
		for _, failure := range []string{"own store", "daemon's store", "daemon"} {
			for _, policy := range []stint.Failure{stint.FailClosed, stint.FailLocal} {
				t.Run(kind+"/"+failure+"/"+policy.String(), func(t *testing.T) {
					strict := func(l stint.Limit) stint.Limit { return l.WithMode(stint.Strict).WithOnFailure(policy) }
					options := httplimit.Options{Rules: append([]httplimit.Rule(nil), rules...)}
					var taker stint.Taker
					switch {
					case failure == "own store":
						taker = nodeInOutage(t)
						for i, rule := range rules {
							options.Rules[i].Limit = strict(rule.Limit)
						}
					case failure == "daemon's store":
						d := New(nodeInOutage(t, strict(quota), strict(slots), other), slog.New(slog.DiscardHandler))
						taker = connect(t, d.Handler(), client.Config{})
					case policy == stint.FailClosed:
						taker = connect(t, down, client.Config{Failure: client.FailClosed})
					default:
						taker = connect(t, down, client.Config{Failure: client.FailLocal, Local: nodeInOutage(t)})
					}

					// If the first request is allowed, a second one runs inside it, and finds the limit used up.
					limited, w := httplimit.Must(taker, options), httptest.NewRecorder()
					limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
						limited(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
					})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))

					blamed := strings.Contains(w.Body.String(), "The rate limiter is temporarily unavailable: try again in ")
					if w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" || blamed != (policy == stint.FailClosed) {
						t.Errorf("got %d %v %s", w.Code, w.Header(), w.Body)
					}
				})
			}
		}
	}
}

// A limit that is zero or unlimited does not show the failure policy of its plans.
func TestReasonInAnOutageUnderAPausedDefault(t *testing.T) {
	for _, base := range []stint.Limit{stint.PerDay(0), stint.Unlimited(), stint.PerDay(1)} {
		base = base.WithName("calls").WithMode(stint.Strict).WithOnFailure(stint.FailClosed)
		node := nodeInOutage(t)
		rule := httplimit.Rule{Limit: base, Rate: func(*http.Request) (stint.Limit, bool) { return stint.PerDay(2), true }}
		handler := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{rule}})(http.NotFoundHandler())
		if base.Events > 0 {
			node.Limiter(stint.Unlimited().WithName("calls")) // the off switch
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if w.Code != http.StatusTooManyRequests || !strings.Contains(w.Body.String(), "temporarily unavailable") {
			t.Errorf("under %v: got %d %s", base, w.Code, w.Body)
		}
	}
}
