package perf_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/statuspage"
	"github.com/stint-go/stint/stinttest"
)

// largeRules returns a file with size times 3 tiers, 10 limits and 20 routes.
func largeRules(size int) string {
	var b strings.Builder
	b.WriteString("trusted_proxies: []\ncaller: [header X-User, address]\ntier_header: X-Tier\ndefault_tier: t0\nlimits:\n")
	for i := range 10 * size {
		fmt.Fprintf(&b, "  l%d: 1000/h\n", i)
	}
	b.WriteString("tiers:\n")
	for i := range 3 * size {
		fmt.Fprintf(&b, "  t%d: [600/min, 100000/day]\n", i)
	}
	b.WriteString("routes:\n  default: [tier]\n")
	for i := range 20 * size {
		fmt.Fprintf(&b, "  GET /r%d/{id}: [tier, l%d]\n", i, i%(10*size))
	}
	return b.String()
}

// pageOf returns a function that calls the status page of a node with a rules file, and returns the response.
func pageOf(t testing.TB, text string) func(method, target, body string) string {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	node, file, discard := stinttest.Node(t), filepath.Join(t.TempDir(), "rules.yaml"), slog.New(slog.DiscardHandler)
	check(os.WriteFile(file, []byte(text), 0o600))
	live, err := rules.Open(node, file, &rules.Options{Logger: discard})
	check(err)
	_, err = rules.Middleware(node, live, nil, httplimit.Options{})
	check(err)
	return adminOf(t, node, live)
}

// adminOf is pageOf for a given node. live may be nil.
func adminOf(t testing.TB, node *stint.Node, live *rules.Live) func(method, target, body string) string {
	page, err := statuspage.Handler(node, statuspage.Options{Rules: live, Logger: quiet, IsAdmin: func(*http.Request) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	return func(method, target, body string) string {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		if page.ServeHTTP(w, r); w.Code != http.StatusOK {
			t.Fatal(w.Code, w.Body)
		}
		return w.Body.String()
	}
}

const banOfAnn = `{"limit": "l0", "key": "ann", "for": 3600}`

func TestBanUnderALargeRulesFile(t *testing.T) {
	call := pageOf(t, largeRules(10))
	call("POST", "/v1/ban", banOfAnn) // the first call lists the file's cases
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	response := call("POST", "/v1/ban", banOfAnn)
	runtime.ReadMemStats(&after)
	megabytes := float64(after.TotalAlloc-before.TotalAlloc) / 1e6
	t.Logf("a ban under 30 tiers, 100 limits and 200 routes allocates %.1f MB", megabytes)
	if megabytes > 10 || !strings.Contains(response, "t29") {
		t.Error(response[:min(len(response), 300)])
	}
}

func BenchmarkAdminWithRules(b *testing.B) {
	for _, size := range []int{1, 10, 100} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			call := pageOf(b, largeRules(size))
			call("GET", "/v1/lookup?key=ann", "")
			b.Run("lookup", func(b *testing.B) {
				for b.Loop() {
					call("GET", "/v1/lookup?key=ann", "")
				}
			})
			b.Run("ban", func(b *testing.B) {
				for b.Loop() {
					call("POST", "/v1/ban", banOfAnn)
				}
			})
		})
	}
}
