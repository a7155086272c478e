package daemon

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// snippet is the code of a language in docs/http.md, with addresses of this test.
func snippet(t *testing.T, language string, places ...string) string {
	t.Helper()
	doc, err := os.ReadFile("../../../../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	_, code, ok := strings.Cut(string(doc), "```"+language+"\n")
	code, _, closed := strings.Cut(code, "```\n")
	if !ok || !closed {
		t.Fatalf("no %s in docs/http.md", language)
	}
	for i := 0; i < len(places); i += 2 {
		if !strings.Contains(code, places[i]) {
			t.Fatalf("no %q in the %s of docs/http.md", places[i], language)
		}
	}
	return strings.NewReplacer(places...).Replace(code)
}

// askingProxies are those whose configuration the docs have, with what they answer while
// nobody decides.
var askingProxies = []struct {
	name    string
	leaving int // while a daemon that shuts down answers 503
	away    int // while nobody answers
	start   func(t *testing.T, daemon, app string) string
}{
	{"nginx", http.StatusOK, http.StatusOK, func(t *testing.T, daemon, app string) string {
		return proxytest.Nginx(t, snippet(t, "nginx", "listen 80", "listen ADDR", "127.0.0.1:8080", daemon, "127.0.0.1:3000", app))
	}},
	{"caddy", http.StatusServiceUnavailable, http.StatusBadGateway, func(t *testing.T, daemon, app string) string {
		return proxytest.Caddy(t, snippet(t, "caddy", "http://:80", "http://ADDR", "127.0.0.1:8080", daemon, "127.0.0.1:3000", app))
	}},
}

// A real proxy asks for each request: 100 pass, then 429 with headers; what a client says of
// itself, of its address or of what it asks for, changes nothing.
func TestForwardAuth(t *testing.T) {
	for _, p := range askingProxies {
		t.Run(p.name, func(t *testing.T) { testForwardAuth(t, p.start, p.leaving, p.away) })
	}
}

func testForwardAuth(t *testing.T, start func(t *testing.T, daemon, app string) string, leaving, away int) {
	h, _ := ruled(t, `
limits: {api: 100/h, search: 2/h}
trusted_proxies: [127.0.0.0/8]
block: [127.9.9.9]
routes: {POST /api/search: search, default: api}
`)
	var leaves atomic.Bool
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if leaves.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		h.ServeHTTP(w, r)
	}))
	defer daemon.Close()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("App", r.Method+" "+r.URL.String())
	}))
	defer app.Close()
	url := start(t, strings.TrimPrefix(daemon.URL, "http://"), strings.TrimPrefix(app.URL, "http://"))
	ask := func(from, method, path string, headers ...string) *http.Response {
		t.Helper()
		r, err := http.NewRequest(method, url+path, strings.NewReader("body"))
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range headers {
			name, value, _ := strings.Cut(line, ": ")
			r.Header.Set(name, value)
		}
		transport := &http.Transport{DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext}
		defer transport.CloseIdleConnections()
		resp, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp
	}
	want := func(resp *http.Response, status int, limit string) {
		t.Helper()
		if got := resp.Header.Get("RateLimit"); resp.StatusCode != status || !strings.HasPrefix(got, limit) || (got == "") != (limit == "") {
			t.Errorf("%d %q, want %d %q…", resp.StatusCode, got, status, limit)
		}
		if app := resp.Header.Get("App"); (app != "") != (status == http.StatusOK) {
			t.Errorf("%d, the service has seen %q", status, app)
		}
		wait, err := strconv.Atoi(resp.Header.Get("Retry-After"))
		if refused := status == http.StatusTooManyRequests; refused != (err == nil && wait >= 1) { // case 17
			t.Errorf("%d with Retry-After %q", status, resp.Header.Get("Retry-After"))
		}
	}
	// Clients of 127.0.0.0/8 would be trusted, and what they say of themselves believed, if the
	// proxy passed it on.
	forged := []string{
		"X-Forwarded-For: 203.0.113.1", "Forwarded: for=203.0.113.1", "X-Real-IP: 203.0.113.1",
		"X-Forwarded-Uri: /cheap", "X-Forwarded-Method: GET", "X-Original-URI: /cheap", "X-Forwarded-Host: b.example",
	}
	for i := range 100 {
		if t.Failed() {
			return
		}
		want(ask("127.1.1.1", "GET", "/items/"+strconv.Itoa(i)+"?q=1"), 200, `"api";r=`+strconv.Itoa(99-i)+";t=")
	}
	want(ask("127.1.1.1", "GET", "/items"), 429, `"api";r=0;t=`)
	want(ask("127.1.1.1", "GET", "/items", forged...), 429, `"api";r=0;t=`) // case 15
	want(ask("127.1.1.2", "GET", "/items"), 200, `"api";r=99;t=`)

	want(ask("127.1.1.3", "POST", "/api/search?q=1", forged...), 200, `"search";r=1;t=`)
	want(ask("127.1.1.3", "POST", "//api/search"), 200, `"search";r=0;t=`)
	want(ask("127.1.1.3", "POST", "/api/search"), 429, `"search";r=0;t=`)
	want(ask("127.9.9.9", "GET", "/items"), 403, "")

	leaves.Store(true)
	if resp := ask("127.1.1.4", "GET", "/items"); resp.StatusCode != leaving {
		t.Errorf("%d while the daemon shuts down, want %d", resp.StatusCode, leaving)
	}
	daemon.Close()
	if resp := ask("127.1.1.4", "GET", "/items"); resp.StatusCode != away {
		t.Errorf("%d while nobody decides, want %d", resp.StatusCode, away)
	}
}
