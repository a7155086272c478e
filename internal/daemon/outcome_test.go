package daemon

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
)

func TestClientCountsByOutcome(t *testing.T) {
	d, c := asking(t, client.Config{})
	l := stint.PerDay(10).WithName("reported")
	limiter := d.node.Limiter(l)
	limited, err := httplimit.New(c, httplimit.Options{Rules: []httplimit.Rule{{Limit: l, Outcome: httplimit.ReportedCost()}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, cost := range []int64{0, 4, 300, 1} { // the last is denied
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		limited(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			httplimit.SetCost(r.Context(), cost)
			disconnect()
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	}
	if used, err := limiter.Reset(t.Context(), "192.0.2.1"); used != 304 || err != nil {
		t.Errorf("the daemon counted %d, %v, want 304", used, err)
	}
}

func TestClientBansOnlyOnFinalDenials(t *testing.T) {
	d, c := asking(t, client.Config{})
	l := stint.PerDay(1).WithBan(time.Hour)
	login, trial := l.WithName("login"), l.WithName("trial")
	d.node.Limiter(login)
	d.node.Limiter(trial)
	limited, err := httplimit.New(c, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: login, Outcome: httplimit.CountStatus(401)}, {Limit: trial, DryRun: true},
	}})
	if err != nil {
		t.Fatal(err)
	}
	serve := func(h http.HandlerFunc) {
		limited(h).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	}
	fail := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(401) }
	serve(func(http.ResponseWriter, *http.Request) { serve(fail) })
	serve(fail)
	if bans := d.node.Bans(); len(bans) != 0 {
		t.Errorf("an estimate or a dry run banned %v", bans)
	}
	serve(fail)
	if bans := d.node.Bans(); len(bans) != 1 || bans[0].Limit != "login" {
		t.Errorf("got %v, want a ban under login", bans)
	}
}

func TestClientBansForExceedingSlots(t *testing.T) {
	d, c := asking(t, client.Config{})
	for name, taker := range map[string]stint.Taker{"node": d.node, "client": c} {
		l := stint.Concurrent(1).WithBan(time.Hour).WithName(name)
		d.node.Limiter(l)
		limited, err := httplimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{Limit: l}}})
		must(t, err)
		serve := func(h http.HandlerFunc) {
			limited(h).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		}
		serve(func(http.ResponseWriter, *http.Request) { serve(http.NotFound) })
		if !d.node.Banned("192.0.2.1", l) {
			t.Errorf("%s: got the bans %v, want one", name, d.node.Bans())
		}
	}
}

func TestClientRetryAfterBesideEstimate(t *testing.T) {
	d, c := asking(t, client.Config{})
	for _, tt := range []struct {
		limit   stint.Limit
		outcome *httplimit.Outcome
		short   bool
	}{
		{stint.PerMinute(1).WithName("tokens"), httplimit.ReportedCost(), false},
		{stint.PerHour(1).WithName("budget"), httplimit.ReportedCost(), true},
		{stint.PerMinute(1).WithName("login"), httplimit.CountStatus(401), true},
	} {
		d.node.Limiter(tt.limit)
		limited := httplimit.Must(c, httplimit.Options{Rules: []httplimit.Rule{{Limit: tt.limit, Outcome: tt.outcome}}})
		w := httptest.NewRecorder()
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			limited(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			if u, err := c.Usage(t.Context(), "192.0.2.1", tt.limit); err != nil || u.Held != 1 {
				t.Errorf("%s: got %+v, %v, want 1 held", tt.limit.Name, u, err)
			}
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		if wait := w.Header().Get("Retry-After"); w.Code != 429 || (wait == "1") != tt.short {
			t.Errorf("%s: got %d with Retry-After %q", tt.limit.Name, w.Code, wait)
		}
	}
}
