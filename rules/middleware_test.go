package rules

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

func TestMiddleware(t *testing.T) {
	n := alone(t, stint.Config{})
	const file = `
limits: {dry: {limit: 3/h, dry_run: true}}
tiers: {free: [5/h], pro: [100/h]}
default_tier: free
block: [198.51.100.0/24]
allow: [10.0.0.0/8]
routes:
  POST /search: {limits: [tier, dry], cost: 2}
  GET /free: []
`
	l, _ := live(t, n, file)
	var seen []string
	options := httplimit.Options{Observe: func(_ *http.Request, v *httplimit.Verdict) {
		if r := v.WouldRefuse(); r != nil {
			seen = append(seen, r.Limit)
		}
	}}
	identify := func(r *http.Request) Caller { return Caller{Key: r.Header.Get("User"), Tier: r.Header.Get("Tier")} }
	with, err := Middleware(n, l, identify, options)
	if err != nil {
		t.Fatal(err)
	}
	h := with(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, summary(*From(r.Context())))
	}))
	for _, tt := range []struct {
		r         *http.Request
		status    int
		remaining string
		body      string
	}{
		{ask("POST /search", "192.0.2.1:5"), 200, `"free";r=3;t=`, "limited caller=192.0.2.1 tier=free route=POST /search free/192.0.2.1*2 dry/192.0.2.1*2?"},
		{ask("POST /search", "192.0.2.1:5"), 200, `"free";r=1;t=`, ""},
		{ask("POST /search", "192.0.2.1:5"), 429, `"free";r=1;t=`, "quota-exceeded"},
		{ask("GET /other", "192.0.2.1:5"), 200, `"free";r=0;t=`, ""},
		{ask("GET /free", "192.0.2.1:5"), 200, "", "limited caller=192.0.2.1 tier=free route=GET /free"},
		{ask("GET /other", "192.0.2.1:5", "User: ann", "Tier: pro"), 200, `"pro";r=99;t=`, "limited caller=ann tier=pro route= pro/ann"},
		{ask("GET /other", "10.0.0.1:5"), 200, "", "allowed caller=10.0.0.1"},
		{ask("GET /other", "198.51.100.1:5"), 403, "", `"detail":"Requests from this caller are blocked."`},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, tt.r)
		if w.Code != tt.status || !strings.HasPrefix(w.Header().Get("RateLimit"), tt.remaining) || !strings.Contains(w.Body.String(), tt.body) {
			t.Errorf("%s from %s: %d %q %s, want %d %q… %s", tt.r.URL, tt.r.RemoteAddr, w.Code, w.Header().Get("RateLimit"), w.Body, tt.status, tt.remaining, tt.body)
		}
		if tt.status == 429 && w.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
	if len(seen) != 1 || seen[0] != "dry" {
		t.Errorf("would be refused: %q, want dry, once", seen)
	}

	reload(t, l, strings.Replace(file, "5/h", "7/h", 1), true) // the handler stays
	w := httptest.NewRecorder()
	h.ServeHTTP(w, ask("GET /other", "192.0.2.1:5"))
	if got := w.Header().Get("RateLimit"); !strings.HasPrefix(got, `"free";r=1;t=`) {
		t.Errorf("%q after a reload, want 1 left", got)
	}
}

func TestMiddlewareOptions(t *testing.T) {
	n := alone(t, stint.Config{})
	set := parse(t, "limits: {a: 1/h}\nroutes: {/: a}\nblock: ann")
	if _, err := Middleware(n, set, nil, httplimit.Options{Rules: []httplimit.Rule{{Limit: stint.PerHour(1)}}}); err == nil {
		t.Error("rules of httplimit are taken")
	}
	if _, err := Middleware(nil, set, nil, httplimit.Options{}); err == nil {
		t.Error("no taker is taken")
	}
	asked := 0
	with, err := Middleware(n, set, func(r *http.Request) Caller { return Caller{Key: r.URL.Query().Get("who")} }, httplimit.Options{
		Skip: func(r *http.Request) bool { asked++; return r.URL.Path == "/skip" },
		Denied: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, summary(*From(r.Context())), http.StatusTeapot)
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	h := with(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if skipped := r.URL.Path == "/skip"; skipped != (From(r.Context()) == nil) {
			t.Errorf("%s has the verdict %v", r.URL, From(r.Context()))
		}
	}))
	for path, want := range map[string]int{"/?who=ann": http.StatusTeapot, "/?who=bob": http.StatusOK, "/skip": http.StatusOK} {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, ask("GET "+path, "192.0.2.1:5")); w.Code != want {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, want)
		}
	}
	if asked != 3 {
		t.Errorf("Skip was called %d times for 3 requests", asked)
	}
}

// A dry run denies nothing, not even blocked callers.
func TestMiddlewareDryRun(t *testing.T) {
	set := parse(t, "limits: {a: 1/h}\nroutes: {/: a}\nblock: ann")
	with, err := Middleware(alone(t, stint.Config{}), set, func(*http.Request) Caller { return Caller{Key: "ann"} }, httplimit.Options{DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	with(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, summary(*From(r.Context())))
	})).ServeHTTP(w, ask("GET /", "192.0.2.1:5"))
	if got, want := w.Body.String(), "limited caller=ann tier= route= block?"; w.Code != http.StatusOK || got != want {
		t.Errorf("%d %s, want 200 %s", w.Code, got, want)
	}
}
