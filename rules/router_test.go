package rules

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// The router accepts the same patterns as ServeMux, and chooses the same one for each request.
func TestRouterAgreesWithServeMux(t *testing.T) {
	panics := func(f func()) (panicked bool) {
		defer func() { panicked = recover() != nil }()
		f()
		return false
	}
	for seed := range testkit.Seeds(t, testkit.Size(100, 500, 5000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(words ...string) string { return words[random.IntN(len(words))] }
		var routes router
		var mux http.ServeMux
		for range 1 + random.IntN(30) {
			pattern := pick("", "", "GET ", "HEAD ", "POST \t") + pick("", "", "a.example")
			for i := range random.IntN(4) {
				pattern += pick("/a", "/b", "/%61", "/a%2Fb", "/*", "/{x"+itoa(i)+"}", "/{y"+itoa(i)+"}")
			}
			pattern += pick("", "", "/", "/{$}", "/{rest...}")
			got, want := panics(func() { routes.add(pattern) }), panics(func() { mux.Handle(pattern, http.NotFoundHandler()) })
			if got != want {
				t.Fatalf("seed %d: %q rejected: %v, want %v", seed, pattern, got, want)
			}
		}
		for range 100 {
			target := "http://" + pick("a.example", "a.example:80", "b.example")
			for range random.IntN(5) {
				target += pick("/a", "/a", "/b", "/b", "/c", "/%61", "/a%2fb", "/%2F", "/*", "/{$}", "/", "/.", "/..")
			}
			u, err := url.Parse(target + pick("", "/"))
			if err != nil {
				t.Fatal(err)
			}
			r := &http.Request{Method: pick("GET", "HEAD", "POST", "PUT"), Host: u.Host, URL: u}
			if _, want := mux.Handler(r); routes.find(r) != want {
				t.Fatalf("seed %d: %s %s matches %q, want %q", seed, r.Method, u, routes.find(r), want)
			}
		}
	}
}

// The time per route should not grow with the number of routes.
func BenchmarkParsePrefixRoutes(b *testing.B) {
	for _, n := range []int{999, 9990} {
		var text strings.Builder
		text.WriteString("limits: {api: 1/s}\nroutes:\n")
		for i := range n {
			fmt.Fprintf(&text, "  /api/r%d/: api\n", i)
		}
		b.Run(itoa(n), func(b *testing.B) {
			for b.Loop() {
				if _, err := Parse("rules.yaml", []byte(text.String())); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/route")
		})
	}
}
