package httplimit

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/mistake"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

const sometimesMissing = "missing from some requests"

// reset returns a request that has email, which may be empty, wherever a key could look for it.
func reset(client int, email string) *http.Request {
	r := visit{email, client, []string{"X-Email", email}}.request()
	r.Pattern = "POST /reset"
	r.Body = httptest.NewRequest("POST", "/", strings.NewReader(fmt.Sprintf(`{"email": %q}`, email))).Body
	return r
}

func TestSometimesEmptyKeyIsReported(t *testing.T) {
	email, route := JSONField("email"), Pattern(nil)
	fromHeader := KeyFunc(false, func(r *http.Request) (string, bool) { return r.Header.Get("X-Email"), true })
	constant := KeyFunc(false, func(*http.Request) (string, bool) { return "all", true })
	for name, c := range map[string]struct {
		rule    Rule
		rate    string // default 3/day
		clients int    // default 30
		pause   time.Duration
		proxied bool
		want    bool
	}{
		"JSONField":           {rule: Rule{Key: email}, want: true},
		"Header":              {rule: Rule{Key: Header("X-Email")}, want: true},
		"Value":               {rule: Rule{Key: Value(userKey{})}, want: true},
		"KeyFunc":             {rule: Rule{Key: fromHeader}, want: true},
		"Argument":            {rule: Rule{Key: Argument()}, want: true},
		"folded and hashed":   {rule: Rule{Key: fromHeader.Folded().Hashed()}, want: true},
		"no part":             {rule: Rule{Key: Join(email, fromHeader)}, want: true},
		"only route and host": {rule: Rule{Key: Join(email, route.Folded(), Header("Host")).Hashed()}, want: true},
		"no fallback either":  {rule: Rule{Key: email.Or(fromHeader)}, want: true},
		"with an outcome":     {rule: Rule{Key: email, Outcome: CountStatus(200)}, want: true},
		"in a dry run":        {rule: Rule{Key: email, DryRun: true}, want: true},
		"behind a proxy":      {rule: Rule{Key: email}, proxied: true, want: true},
		"over hours":          {rule: Rule{Key: email}, pause: 15 * time.Minute, want: true},

		"nobody is denied":      {rule: Rule{Key: email}, rate: "1000/day"},
		"one abuser":            {rule: Rule{Key: email}, clients: 1},
		"one behind a proxy":    {rule: Rule{Key: email}, clients: 1, proxied: true},
		"a few scanners":        {rule: Rule{Key: email}, clients: 4},
		"with the address":      {rule: Rule{Key: Join(Key{}, email)}, rate: "1/day", clients: 15},
		"with a tenant":         {rule: Rule{Key: Join(constant, email)}},
		"address as fallback":   {rule: Rule{Key: email.Or(Key{})}, rate: "1/day", clients: 15},
		"constant as fallback":  {rule: Rule{Key: email.Or(constant)}},
		"route as fallback":     {rule: Rule{Key: email.Or(route)}},
		"a constant":            {rule: Rule{Key: constant}},
		"the route and host":    {rule: Rule{Key: Join(route, Header("Host"))}},
		"a route with fallback": {rule: Rule{Key: route.Or(Key{})}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				node, log := alone(t), new(strings.Builder)
				c.rule.Limit = limit(t, "reset", cmp.Or(c.rate, "3/day"))
				checker, err := NewChecker(node, Options{Rules: []Rule{c.rule}, Logger: slog.New(slog.NewTextHandler(log, nil))})
				if err != nil {
					t.Fatal(err)
				}
				send := func(r *http.Request) {
					argument := ""
					if c.rule.Key.argument {
						argument = r.Header.Get("X-Email")
					}
					if a, ok := checker.Admit(httptest.NewRecorder(), r, argument); ok {
						a.Finish(http.StatusOK)
					}
				}
				send(reset(99, "ann@example.com"))
				for i := range 30 {
					time.Sleep(c.pause)
					client := i % cmp.Or(c.clients, 30)
					r := reset(client, "")
					if c.proxied {
						r.RemoteAddr = fmt.Sprintf("10.0.0.%d:1", 1+i%(31-cmp.Or(c.clients, 30))) // one client uses many proxies
						r.Header.Set(forwardedFor, fmt.Sprint("203.0.113.", client))
					}
					send(r)
				}
				got := node.Problems()
				listed := len(got) == 1 && strings.Contains(got[0].Cause, sometimesMissing)
				if listed != c.want || (log.Len() > 0) != c.want {
					t.Errorf("got %+v and the log %q, want a report: %t", got, log, c.want)
				}
				time.Sleep(mistake.Memory)
				if got := node.Problems(); len(got) > 0 {
					t.Errorf("after it has stopped, got %+v", got)
				}
			})
		})
	}
}

func TestSometimesEmptyKeyIsReportedByEachReplica(t *testing.T) {
	for _, rate := range []string{"3/day", "3/day mode=owner", "3/day mode=local"} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes := r.Cluster(3)
			var replicas []http.Handler
			for _, node := range nodes {
				rule := Rule{Limit: limit(t, "reset", rate), Key: JSONField("email")}
				h, _ := stand(t, node, Options{Rules: []Rule{rule}, Logger: slog.New(slog.DiscardHandler)})
				h.ServeHTTP(httptest.NewRecorder(), reset(99, "ann@example.com"))
				replicas = append(replicas, h)
			}
			for i := range 30 {
				replicas[i%3].ServeHTTP(httptest.NewRecorder(), reset(i, ""))
				r.Sync()
			}
			for i, node := range nodes {
				if got := node.Problems(); len(got) != 1 || !strings.Contains(got[0].Cause, sometimesMissing) {
					t.Errorf("%s, replica %d: got %+v", rate, i, got)
				}
			}
		})
	}
}

func TestEmptyKeyIsNotBlamedForAnotherRule(t *testing.T) {
	node := alone(t)
	h, served := stand(t, node, Options{Rules: []Rule{
		{Limit: limit(t, "reset", "1000/day"), Key: JSONField("email")},
		{Limit: limit(t, "route", "3/day"), Key: Pattern(nil)},
	}})
	h.ServeHTTP(httptest.NewRecorder(), reset(99, "ann@example.com"))
	for i := range 30 {
		h.ServeHTTP(httptest.NewRecorder(), reset(i, ""))
	}
	if got := node.Problems(); len(got) > 0 || served.n != 3 {
		t.Errorf("served %d, and got %+v; want 3 and no problem", served.n, got)
	}
}
