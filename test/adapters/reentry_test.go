package adapters

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

// These stacks route /older to /old, and /old to /new. The handler of /new reports the cost and sends the status in the query.
var reroutingStacks = []stack{{name: "gin", build: buildReroutingGin}, {name: "fiber", build: buildReroutingFiber}}

var reroutes = map[string]string{"/older": "/old", "/old": "/new"}

func reportQuery(native context.Context, cost, status string) int {
	if n, err := strconv.ParseInt(cost, 10, 64); err == nil {
		httplimit.SetCost(native, n)
	}
	n, _ := strconv.Atoi(status)
	return max(n, http.StatusOK)
}

func buildReroutingGin(s *service) server {
	router := gin.New()
	router.Use(limiters(s, ginlimit.Must, ginlimit.Wrap)...)
	for from, to := range reroutes {
		router.GET(from, func(c *gin.Context) {
			c.Request.URL.Path = to
			router.HandleContext(c)
		})
	}
	router.GET("/new", func(c *gin.Context) { c.Status(reportQuery(c, c.Query("cost"), c.Query("status"))) })
	return &http.Server{Handler: router}
}

func buildReroutingFiber(s *service) server {
	app := fiber.New()
	for _, limit := range limiters(s, fiberlimit.Must, fiberlimit.Wrap) {
		app.Use(limit)
	}
	for from, to := range reroutes {
		app.Get(from, func(c fiber.Ctx) error {
			c.Path(to)
			return c.RestartRouting()
		})
	}
	app.Get("/new", func(c fiber.Ctx) error { return c.SendStatus(reportQuery(c, c.Query("cost"), c.Query("status"))) })
	return fiberServer{app}
}

func TestReroutedRequestCountsOnce(t *testing.T) {
	api, slots := hourly(50), stint.Concurrent(1).WithName("slots")
	costByPath := func(r *http.Request) int64 { return map[string]int64{"/older": 1, "/old": 1, "/new": 5}[r.URL.Path] }
	var many httplimit.Options
	for i := range 3 {
		many.Rules = append(many.Rules, httplimit.Rule{Limit: api.WithName(fmt.Sprint("other", i))})
	}
	many.Rules = append(many.Rules, httplimit.Rule{Limit: api})
	chosen := httplimit.Options{Choose: func(_ *http.Request, asks []httplimit.Ask) []httplimit.Ask {
		return append(asks, httplimit.Ask{Limit: api, Key: proxyIP})
	}}
	one := func(rule httplimit.Rule) []httplimit.Options {
		rule.Limit = api
		return []httplimit.Options{only(rule)}
	}

	for _, tt := range []struct {
		name    string
		options []httplimit.Options
		query   string
		status  int   // 200 if it is not set
		used    int64 // of api, by each request
	}{
		{name: "rate", options: one(httplimit.Rule{}), used: 1},
		{name: "four rules", options: []httplimit.Options{many}, used: 1},
		{name: "chosen limit", options: []httplimit.Options{chosen}, used: 1},
		{name: "slots", options: []httplimit.Options{{Rules: []httplimit.Rule{{Limit: slots}, {Limit: api}}}}, used: 1},
		{name: "first path", options: one(httplimit.Rule{Routes: []string{"/older"}}), used: 1},
		{name: "later paths", options: one(httplimit.Rule{Routes: []string{"/old", "/new"}}), used: 1},
		{name: "last path", options: one(httplimit.Rule{Routes: []string{"/new"}}), used: 1},
		{name: "two middlewares", options: append(one(httplimit.Rule{}), one(httplimit.Rule{})...), used: 2},
		{name: "another cost", options: one(httplimit.Rule{Cost: costByPath}), used: 6},
		{name: "reported cost", options: one(httplimit.Rule{Outcome: httplimit.ReportedCost()}), query: "cost=7", used: 7},
		{name: "reported cost of the first path", options: one(httplimit.Rule{Routes: []string{"/older"}, Outcome: httplimit.ReportedCost()}), query: "cost=7", used: 7},
		{name: "reported cost with two estimates", options: one(httplimit.Rule{Cost: costByPath, Outcome: httplimit.ReportedCost()}), query: "cost=3", used: 3},
		{name: "counted status", options: one(httplimit.Rule{Outcome: httplimit.CountStatus(401)}), query: "status=401", status: 401, used: 1},
		{name: "other status", options: one(httplimit.Rule{Outcome: httplimit.CountStatus(401)}), used: 0},
	} {
		for _, s := range reroutingStacks {
			t.Run(tt.name+"/"+s.name, func(t *testing.T) {
				r := newRig(t, s)
				r.start(tt.options...)
				for i := range int64(3) { // on one connection
					header, _ := r.expect(max(tt.status, http.StatusOK), "/older?"+tt.query)
					r.settled(api, 50-(i+1)*tt.used)
					if policy := strings.Join(header.Values("RateLimit-Policy"), ","); tt.name == "rate" && strings.Count(policy, "api") != 1 {
						t.Errorf("RateLimit-Policy is %s", policy)
					}
				}
			})
		}
	}
}

func TestReroutedRequestCountsUnderItsNewKey(t *testing.T) {
	for _, s := range reroutingStacks {
		t.Run(s.name, func(t *testing.T) {
			r := newRig(t, s)
			r.start(only(httplimit.Rule{Limit: hourly(1), Key: httplimit.Pattern(nil)}))
			r.expect(http.StatusOK, "/new")
			r.expect(http.StatusTooManyRequests, "/old")
		})
	}
}

// Outer middleware reroutes a request after the limiter has returned.
func TestReroutingAfterTheLimiterGainsNothing(t *testing.T) {
	slots := stint.Concurrent(1).WithName("slots")
	r := newRig(t, stack{build: func(s *service) server {
		app := fiber.New()
		app.Use(func(c fiber.Ctx) error {
			if err := c.Next(); c.Path() == "/new" {
				return err
			}
			c.Path("/new")
			return c.RestartRouting()
		}, fiberlimit.Must(s.node, s.options[0]))
		app.Get("/new", func(c fiber.Ctx) error {
			return c.SendString(fmt.Sprint("free slots: ", s.node.PeekN(proxyIP, slots, 0).Remaining))
		})
		return fiberServer{app}
	}})
	r.start(httplimit.Options{Rules: []httplimit.Rule{{Limit: slots}, {Limit: hourly(1)}}})
	if _, body := r.expect(http.StatusOK, "/missing"); body != "free slots: 0" {
		t.Error(body)
	}
	r.expect(http.StatusTooManyRequests, "/missing")
}

// Each request has the context of the one before it, and usually the same *gin.Context from the pool.
func TestRequestThatInheritsAContextCounts(t *testing.T) {
	ctx := context.Background()
	router := gin.New()
	router.GET("/", ginlimit.Must(stinttest.Node(t), only(httplimit.Rule{Limit: hourly(2)})), func(c *gin.Context) { ctx = c.Request.Context() })
	for i, want := range []int{200, 200, 429} {
		w := httptest.NewRecorder()
		if router.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)); w.Code != want {
			t.Errorf("request %d: got %d, want %d", i, w.Code, want)
		}
	}
}
