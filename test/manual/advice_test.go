package manual_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// serve returns a function that sends n requests from 192.0.2.1, and checks how many the rule allows.
func serve(t *testing.T, node *stint.Node, rule httplimit.Rule) func(when string, n, want int) {
	limited, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{rule}})
	must(t, err)
	return func(when string, n, want int) {
		t.Helper()
		allowed := 0
		handler := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { allowed++ }))
		for range n {
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		}
		if allowed != want {
			t.Errorf("%s: %d of %d allowed, want %d", when, allowed, n, want)
		}
	}
}

// "Switch a limit off" in docs/reference/how-to.md.
func TestSwitchingOff(t *testing.T) {
	withNode(t, func(node *stint.Node) {
		limit := stint.PerHour(5).WithName("user")
		expect := serve(t, node, httplimit.Rule{Limit: limit})
		expect("on", 2, 2)
		must(t, node.SetLimit(stint.Unlimited().WithName("user")))
		expect("unlimited", 10, 10)
		_, err := node.Reset(context.Background(), "another customer", limit)
		must(t, err)
		expect("after another customer's payment", 10, 10)
		must(t, node.SetLimit(stint.PerHour(0).WithName("user")))
		expect("zero", 10, 0)
		must(t, node.SetLimit(limit))
		expect("on again", 1, 1)
		serve(t, node, httplimit.Rule{Limit: limit, DryRun: true})("dry run", 1, 1)
		expect("after the dry run", 10, 1)
	})
}

// The second row under "Switch a limit off" in docs/reference/how-to.md.
func TestCustomerWithoutALimit(t *testing.T) {
	withNode(t, func(node *stint.Node) {
		limit := stint.PerHour(5).WithName("user")
		expect := serve(t, node, httplimit.Rule{Limit: limit, Rate: func(*http.Request) (stint.Limit, bool) { return stint.Unlimited(), true }})
		expect("without a limit", 10, 10)
		must(t, node.Limiter(limit).SetTemporaryOverride(t.Context(), "192.0.2.1", stint.PerMinute(2), time.Now().Add(time.Hour)))
		expect("slowed", 6, 2)
		time.Sleep(time.Hour)
		expect("afterwards", 10, 10)
		must(t, node.Ban(t.Context(), "192.0.2.1", limit, time.Hour))
		expect("banned", 1, 0)
	})
}

// "CORS" in docs/reference/how-to.md must name every header that a script needs from a denial.
func TestCORS(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "../../docs/reference/how-to.md"), "\n## CORS\n")
	section, _, _ = strings.Cut(strings.ToLower(section), "\n## ")
	withNode(t, func(node *stint.Node) {
		limited, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: stint.PerHour(1).WithName("api")}}})
		must(t, err)
		var w *httptest.ResponseRecorder
		for range 2 {
			w = httptest.NewRecorder()
			w.Header().Set("Access-Control-Allow-Origin", "*") // as outer middleware does
			limited(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		}
		if w.Code != http.StatusTooManyRequests || w.Header().Get("Access-Control-Allow-Origin") != "*" {
			t.Errorf("got %d with %v, want a 429 that keeps the CORS header", w.Code, w.Header())
		}
		for name := range w.Header() {
			name = strings.ToLower(name)
			needed := strings.Contains(name, "ratelimit") || name == "retry-after"
			if needed && !strings.Contains(section, "`"+name+"`") {
				t.Errorf("the guide does not say to expose %s", name)
			}
		}
	})
}

// "What if the new plan has another period?" in docs/reference/quotas.md.
func TestPlansWithDifferentPeriods(t *testing.T) {
	withNode(t, func(node *stint.Node) {
		free := stint.Limit{Name: "quota", Events: 500, Calendar: stint.CalendarMonth}
		plan := free
		expect := serve(t, node, httplimit.Rule{Limit: free, Rate: func(*http.Request) (stint.Limit, bool) { return plan, true }})
		expect("free", 501, 500)
		time.Sleep(7*24*time.Hour + time.Hour)
		plan = stint.Limit{Events: 200, Calendar: stint.CalendarDay}
		expect("after paying", 201, 200)
		time.Sleep(time.Hour)
		expect("an hour later", 1, 0)
		time.Sleep(23 * time.Hour)
		expect("the next day", 201, 200)
		plan = free
		expect("after canceling", 1, 0)
		time.Sleep(24 * time.Hour)
		expect("the day after canceling", 501, 500)
	})
}

// "Stopping and pausing all replicas" in docs/reference/platforms.md.
func TestScalingToZero(t *testing.T) {
	for name, tt := range map[string]struct {
		order        []int
		early, later int // each node's takes once it is ready, and once all are
	}{
		"newest file first": {order: []int{2, 0, 1}, early: 10},
		"traffic waits":     {order: []int{0, 1, 2}, later: 10},
	} {
		t.Run(name, func(t *testing.T) {
			dir, limit := t.TempDir(), stint.Limit{Name: "quota", Events: 100, Calendar: stint.CalendarMonth}
			nodetest.Run(t, func(r *nodetest.Rig) {
				start := func(order []int, takes int) (nodes []*stint.Node) {
					for _, i := range order {
						cfg := r.Config(i)
						cfg.Join = []string{nodetest.Addr(0), nodetest.Addr(1), nodetest.Addr(2)}
						cfg.StateFile = filepath.Join(dir, fmt.Sprint(i))
						node := r.Open(cfg)
						must(r.T, node.SetLimit(limit))
						must(r.T, node.Ready(r.Context()))
						nodetest.CountAllowed(node, "acme", limit, takes)
						nodes = append(nodes, node)
					}
					return nodes
				}
				for _, node := range start([]int{0, 1, 2}, 0) {
					nodetest.CountAllowed(node, "acme", limit, 10)
					must(r.T, node.Close(r.Context()))
				}
				nodes := start(tt.order, tt.early)
				for _, node := range nodes {
					nodetest.CountAllowed(node, "acme", limit, tt.later)
				}
				time.Sleep(15 * time.Second)
				r.CheckRemaining(40, "acme", limit, nodes...)
			})
		})
	}
}
