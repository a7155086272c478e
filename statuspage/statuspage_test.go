package statuspage_test

import (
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
