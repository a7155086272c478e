// Package manual_test runs the examples of the manual and checks its links.
//
// More of the manual's code is in examples/guide and bench/switching. make bench generates the tables between
// bench comments. These tests compare other tables and figures with the product:
//
//   - TestBurstTable, in internal/testkit/sim, checks the simultaneous bursts in docs/modes.md. It checks up to
//     10 nodes with STINT_SWEEP=1, and all rows with STINT_SOAK=1m.
//   - TestRegionsAccuracy, in test/owner, checks the regions in the godoc of stint.Shared, with STINT_SWEEP=1.
//   - TestMemoryTable and TestDefaultsTable, in internal/engine/capacity, check that page's capacities.
//   - TestHeapOfARememberedLogin, in test/perf, checks that page's heap of a remembered login, with STINT_SWEEP=1.
//   - TestExistingUsage checks the usage after a change of plan in docs/reference/quotas.md.
//   - TestLimitsFromADatabase runs that page's recipes on three replicas, and compares them with a model.
//   - TestTotals, in bench/switching, checks the differences from other limiters in bench/switching/README.md.
package manual_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/stinttest"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// blocks returns the code blocks of a language in a page of docs.
func blocks(t *testing.T, page, language string) (code []string) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(read(t, "../../docs/"+page), -1) {
		code = append(code, m[1])
	}
	if len(code) == 0 {
		t.Fatalf("no %s in docs/%s", language, page)
	}
	return code
}

func withNode(t *testing.T, f func(node *stint.Node)) {
	testkit.Bubble(t, func(t *testing.T) {
		node, err := stint.Open(stint.Config{})
		must(t, err)
		defer node.Close(context.Background())
		f(node)
	})
}

func words(s string) string { return strings.Join(strings.Fields(s), " ") }

func TestGoBlocksAreInThisFile(t *testing.T) {
	source := words(strings.ReplaceAll(read(t, "howto_test.go"), "testkit.Bubble(", "synctest.Test("))
	for _, code := range blocks(t, "testing.md", "go") {
		if !strings.Contains(source, words(code)) {
			t.Errorf("no test runs this block:\n%s", code)
		}
	}
}

// The code of the page and of examples/switching runs in the modules that have the other libraries.
func TestSwitchingBlocksAreTested(t *testing.T) {
	source := words(read(t, "../../bench/switching/recipes_test.go") + read(t, "../adapters/stores_test.go") + read(t, "../adapters/switching_test.go"))
	recipes := blocks(t, "switching.md", "go")
	files, err := filepath.Glob("../../examples/switching/*.go")
	must(t, err)
	untilReturn := regexp.MustCompile(`(?ms)^func [^\n]*\n(.*?)^\treturn `)
	for _, file := range files {
		functions := untilReturn.FindAllStringSubmatch(read(t, file), -1)
		if len(functions) == 0 && filepath.Base(file) != "doc.go" {
			t.Errorf("%s has no recipe", file)
		}
		for _, m := range functions {
			recipes = append(recipes, m[1])
		}
	}
	for _, code := range recipes {
		if !strings.Contains(source, words(code)) {
			t.Errorf("no test runs this block:\n%s", code)
		}
	}
}

var quota = httplimit.Rule{Limit: stint.PerDay(1000).WithName("quota"), Key: httplimit.Header("X-Customer")}

func newService(node *stint.Node) http.Handler {
	limited := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{quota}})
	return limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

func wantStatus(t *testing.T, service http.Handler, customer string, want int) {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
	r.Header.Set("X-Customer", customer)
	service.ServeHTTP(w, r)
	if w.Code != want {
		t.Fatalf("%s got status %d, want %d", customer, w.Code, want)
	}
}

func TestOverQuota(t *testing.T) {
	node := stinttest.Node(t)
	service := newService(node)
	stinttest.Exhaust(t, node, quota, "acme")
	wantStatus(t, service, "acme", 429)
	wantStatus(t, service, "globex", 200)
}

func TestQuotaRenews(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := stinttest.Node(t)
		service := newService(node)
		stinttest.Exhaust(t, node, quota, "acme")
		wantStatus(t, service, "acme", 429)
		time.Sleep(24 * time.Hour)
		wantStatus(t, service, "acme", 200)
	})
}

func TestReplicasShareQuota(t *testing.T) {
	nodes := stinttest.Cluster(t, 3)
	stinttest.Exhaust(t, nodes[0], quota, "acme")
	for _, node := range nodes {
		wantStatus(t, newService(node), "acme", 429)
	}
}

// The headers and the first minute that docs/switching.md states.
func TestHTTPRate(t *testing.T) {
	withNode(t, func(node *stint.Node) {
		limited, err := httplimit.New(node, httplimit.Options{
			Rules:   []httplimit.Rule{{Limit: stint.PerMinute(100).WithAlgorithm(stint.SlidingWindow).WithName("ip")}},
			Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.XRateLimit}, Reset: httplimit.ResetUnix},
		})
		if err != nil {
			t.Error(err)
			return
		}
		handler := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		var w *httptest.ResponseRecorder
		allowed, bucket := 0, 0
		for range 600 {
			w = httptest.NewRecorder()
			if handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil)); w.Code == http.StatusOK {
				allowed++
			}
			if node.Allow("k", stint.PerMinute(100)).OK {
				bucket++
			}
			time.Sleep(100 * time.Millisecond)
		}
		if allowed != 100 || bucket != 199 {
			t.Errorf("in a minute, the window allowed %d and the bucket %d, want 100 and 199", allowed, bucket)
		}
		for _, name := range []string{"X-RateLimit-Limit", "X-RateLimit-Remaining", "X-RateLimit-Reset", "Retry-After"} {
			if w.Header().Get(name) == "" {
				t.Errorf("no %s in %v", name, w.Header())
			}
		}
	})
}
