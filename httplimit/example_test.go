package httplimit_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

func openNode() *stint.Node {
	node, err := stint.Open(stint.Config{Name: "example"})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

func hello(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }

func ExampleNew() {
	node := openNode()
	defer node.Close(context.Background())

	limit, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerMinute(2).WithName("api")},
	}})
	if err != nil {
		log.Fatal(err)
	}
	h := limit(http.HandlerFunc(hello))
	for range 3 {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		fmt.Printf("%d %s %q\n", w.Code, w.Header().Get("RateLimit-Policy"), w.Header().Get("Retry-After"))
	}
	// Output:
	// 200 "api";q=2;w=60 ""
	// 200 "api";q=2;w=60 ""
	// 429 "api";q=2;w=60 "30"
}

// This example applies two limits: one per client address behind trusted proxies, and one per
// user with a cost for each request.
func ExampleOptions() {
	node := openNode()
	defer node.Close(context.Background())

	client, err := httplimit.Address(httplimit.AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})
	if err != nil {
		log.Fatal(err)
	}
	limit, err := httplimit.New(node, httplimit.Options{
		Rules: []httplimit.Rule{
			{Limit: stint.PerMinute(100).WithName("client"), Key: client},
			{Limit: stint.PerDay(10).WithName("searches"), Key: httplimit.BasicUser(), Cost: func(r *http.Request) int64 {
				if r.Method == "POST" {
					return 5
				}
				return 1
			}},
		},
		Denied: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			denied := httplimit.From(r.Context()).Refused()
			http.Error(w, "too many "+denied.Limit, http.StatusTooManyRequests)
		}),
	})
	if err != nil {
		log.Fatal(err)
	}
	h := limit(http.HandlerFunc(hello))
	for range 3 {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/search", nil)
		r.SetBasicAuth("ann", "…")
		r.Header.Set("X-Forwarded-For", "198.51.100.7")
		h.ServeHTTP(w, r)
		fmt.Print(w.Code, " ", w.Body)
	}
	// Output:
	// 200 hello
	// 200 hello
	// 429 too many searches
}

// This client honors Retry-After and keeps the whole cluster within a partner's limit.
func ExampleTransport() {
	node := openNode()
	defer node.Close(context.Background())

	full := true
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if full {
			full = false
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()

	partner := &http.Client{Transport: &httplimit.Transport{
		Limit: node.Limiter(stint.PerSecond(10).WithName("partner")),
	}}
	resp, err := partner.Get(server.URL)
	if err != nil {
		log.Fatal(err)
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode)
	// Output: 200
}
