package statuspage_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/statuspage"
)

// open returns the page of a node whose rules define the limit api.
func open(t *testing.T, isAdmin func(*http.Request) bool) http.Handler {
	t.Helper()
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(t.Context()) })
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, []byte("limits: {api: 5/day}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	live, err := rules.Open(node, file, nil)
	if err != nil {
		t.Fatal(err)
	}
	page, err := statuspage.Handler(node, statuspage.Options{IsAdmin: isAdmin, Rules: live})
	if err != nil {
		t.Fatal(err)
	}
	return page
}

func expect(t *testing.T, h http.Handler, status int, method, path, body string, header http.Header) *httptest.ResponseRecorder {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header = header
	if h.ServeHTTP(w, r); w.Code != status {
		t.Errorf("%s %s with %v: got %d %s, want %d", method, path, header, w.Code, w.Body, status)
	}
	return w
}

func TestMountsUnderAnyPrefix(t *testing.T) {
	page := open(t, nil)
	for _, prefix := range []string{"/", "/debug/stint/", "/v1/", "/v1/stats/"} {
		for _, stripped := range []string{"", prefix, strings.TrimSuffix(prefix, "/")} {
			for path, want := range map[string]string{
				"": "<title>Stint", "main.js": "import", "config.json": `"read_only":true`, "v1/stats": "rules.yaml", "v1/top": `"top"`,
			} {
				got := expect(t, http.StripPrefix(stripped, page), 200, "GET", prefix+path, "", nil).Body.String()
				if !strings.Contains(got, want) {
					t.Errorf("%s%s without %q: got %s, want %s in it", prefix, path, stripped, got, want)
				}
			}
		}
	}
}

func TestOnlyAdminsReachKeys(t *testing.T) {
	readOnly, page := open(t, nil), open(t, func(r *http.Request) bool { return r.Header.Get("Cookie") == "admin" })
	admin := http.Header{"Cookie": {"admin"}}
	for _, c := range []struct{ method, path, body string }{
		{"GET", "/v1/peek?limit=api&key=k", ""},
		{"GET", "/v1/bans", ""},
		{"GET", "/v1/overrides?limit=api", ""},
		{"POST", "/v1/usage", `{"limit":"api","keys":["k"]}`},
		{"POST", "/v1/reset", `{"limit":"api","key":"k"}`},
		{"POST", "/v1/return", `{"limit":"api","key":"k","n":2}`},
		{"POST", "/v1/charge", `{"limit":"api","key":"k","n":2}`},
		{"POST", "/v1/ban", `{"limit":"api","key":"k","for":60}`},
		{"POST", "/v1/unban", `{"limit":"api","key":"k"}`},
		{"POST", "/v1/override", `{"limit":"api","key":"k","rate":"9/day"}`},
	} {
		expect(t, readOnly, 403, c.method, c.path, c.body, admin)
		expect(t, page, 403, c.method, c.path, c.body, nil)
		expect(t, page, 200, c.method, c.path, c.body, admin)
		if c.method == "POST" {
			expect(t, page, 405, "GET", c.path, c.body, admin)
			expect(t, page, 403, c.method, c.path, c.body, http.Header{"Cookie": {"admin"}, "Sec-Fetch-Site": {"cross-site"}})
		}
	}
	for _, path := range []string{"/v1/take", "/v1/reload", "/v1/auth", "/metrics", "/.."} {
		expect(t, page, 404, "GET", path, "", admin)
		expect(t, page, 405, "POST", path, "", admin)
	}
}

func TestChargeRejectsInvalidAmounts(t *testing.T) {
	page := open(t, func(*http.Request) bool { return true })
	for _, n := range []string{"null", "-1", "0.5"} {
		expect(t, page, 400, "POST", "/debug/stint/v1/charge", `{"limit":"api","key":"k","n":`+n+`}`, nil)
	}
}

func TestLookupHasUsage(t *testing.T) {
	page := open(t, func(*http.Request) bool { return true })
	if got := expect(t, page, 200, "GET", "/v1/peek?limit=api&key=k", "", nil).Body.String(); !strings.Contains(got, `"used":0,"quota":5`) {
		t.Errorf("got %s, want the usage and the quota", got)
	}
}

func TestContentSecurityPolicy(t *testing.T) {
	got := expect(t, open(t, nil), 200, "HEAD", "/", "", nil).Header().Get("Content-Security-Policy")
	if !strings.HasPrefix(got, "default-src 'none'") || !strings.Contains(got, "frame-ancestors 'none'") || strings.Contains(got, "unsafe") {
		t.Errorf("policy %q is not strict", got)
	}
}

func TestNilNode(t *testing.T) {
	if _, err := statuspage.Handler(nil, statuspage.Options{}); err == nil {
		t.Error("got no error")
	}
}

func TestPassword(t *testing.T) {
	basic := func(user, password string) string {
		r := httptest.NewRequest("GET", "/", nil)
		r.SetBasicAuth(user, password)
		return r.Header.Get("Authorization")
	}
	everyone, nobody := func(*http.Request) bool { return true }, func(*http.Request) bool { return false }
	const secret = "sé:cret"
	for _, tt := range []struct {
		password, authorization string
		opts                    statuspage.Options
		view, lookUp, change    int
	}{
		{secret, basic("admin", secret), statuspage.Options{}, 200, 200, 200},
		{secret, basic("", secret), statuspage.Options{}, 200, 200, 200},
		{secret, "bearer " + secret, statuspage.Options{}, 200, 200, 200},
		{secret, basic("ann", secret), statuspage.Options{CanLookUp: everyone}, 200, 200, 403},
		{secret, basic("ann", secret), statuspage.Options{IsAdmin: nobody}, 200, 403, 403},
		{secret, "", statuspage.Options{IsAdmin: everyone}, 401, 401, 401},
		{secret, secret, statuspage.Options{}, 401, 401, 401},
		{secret, basic("admin", ""), statuspage.Options{}, 401, 401, 401},
		{secret, basic("admin", secret+"x"), statuspage.Options{}, 401, 401, 401},
		{secret + "\n", basic("admin", secret), statuspage.Options{}, 200, 200, 200},
		{secret + "\n", basic("admin", secret+"\n"), statuspage.Options{}, 200, 200, 200},
		{"\ufeff " + secret + " \r\n", "Bearer " + secret, statuspage.Options{}, 200, 200, 200},
		{"\xff\xfea\x00\r\x00\n\x00", "Bearer a", statuspage.Options{}, 200, 200, 200},
		{" a b ", basic("admin", " a b "), statuspage.Options{}, 200, 200, 200},
		{" a b ", basic("admin", "ab"), statuspage.Options{}, 401, 401, 401},
		{"\n", basic("", "\n"), statuspage.Options{}, 401, 401, 401},
		{"\n", "", statuspage.Options{}, 401, 401, 401},
		{"\ufeff \r\n", basic("", "\ufeff \r\n"), statuspage.Options{}, 401, 401, 401},
		{"", "", statuspage.Options{}, 401, 401, 401},
		{"", basic("", ""), statuspage.Options{}, 401, 401, 401},
		{"", "Bearer ", statuspage.Options{IsAdmin: everyone}, 401, 401, 401},
	} {
		node, err := stint.Open(stint.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(t.Context())
		limit := node.Limiter(stint.PerDay(1).WithName("api"))
		limit.Allow("k")
		var logged strings.Builder
		tt.opts.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		page, err := statuspage.HandlerWithPassword(node, tt.password, tt.opts)
		if err != nil {
			t.Fatal(err)
		}
		if warned := strings.Contains(logged.String(), "empty password"); warned != (strings.Trim(tt.password, "\ufeff \r\n") == "") {
			t.Errorf("password %q: logged %q", tt.password, &logged)
		}

		header := http.Header{"Authorization": {tt.authorization}, "Content-Type": {"application/json"}}
		for _, path := range []string{"/", "/main.js", "/config.json", "/healthz", "/v1/stats"} {
			w := expect(t, page, tt.view, "GET", path, "", header)
			if prompts := strings.HasPrefix(w.Header().Get("WWW-Authenticate"), "Basic "); prompts != (tt.view == 401) {
				t.Errorf("%s with %q: got the headers %v", path, tt.authorization, w.Header())
			}
		}
		expect(t, page, tt.lookUp, "GET", "/v1/bans", "", header)

		// A browser sends a stored password with another site's requests too.
		const reset = `{"limit":"api","key":"k"}`
		crossSite := header.Clone()
		crossSite.Set("Sec-Fetch-Site", "cross-site")
		if tt.change == 200 {
			expect(t, page, 403, "POST", "/v1/reset", reset, crossSite)
		}
		expect(t, page, tt.change, "POST", "/v1/reset", reset, header)
		if allowed := limit.Allow("k").OK; allowed != (tt.change == 200) {
			t.Errorf("%q: after the reset, allowed = %v", tt.authorization, allowed)
		}
		expect(t, page, tt.change, "POST", "/v1/return", `{"limit":"api","key":"k"}`, header)
		expect(t, page, tt.change, "POST", "/v1/charge", `{"limit":"api","key":"other"}`, header)
		for operation, applied := range map[string]bool{"return": limit.Allow("k").OK, "charge": !limit.Allow("other").OK} {
			audited := strings.Contains(logged.String(), "operation="+operation)
			if applied != (tt.change == 200) || audited != applied {
				t.Errorf("%q: %s: applied = %v, logged = %v", tt.authorization, operation, applied, audited)
			}
		}
	}
}
