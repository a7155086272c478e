package rules_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
)

// This example enforces a rules file and reloads it when it changes.
func Example() {
	node, err := stint.Start(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer node.Stop()
	live, err := rules.Open(node, "testdata/example.yaml", nil)
	if err != nil {
		fmt.Println(err) // one line per error, with its position
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	done := make(chan error)
	go func() { done <- live.Watch(ctx) }()

	identify := func(r *http.Request) rules.Caller { // return the authenticated user here
		return rules.Caller{Key: r.Header.Get("User")}
	}
	limit, err := rules.Middleware(node, live, identify, httplimit.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	service := limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		v := rules.From(r.Context())
		fmt.Println(v.Caller, "is", v.Tier, "at", v.Route)
	}))

	for range 2 {
		r := httptest.NewRequest("POST", "/login", nil)
		r.Header.Set("User", "acme")
		w := httptest.NewRecorder()
		service.ServeHTTP(w, r)
		fmt.Println(w.Code, w.Header().Get("RateLimit-Policy"))
	}
	stop()
	fmt.Println(<-done)
	// Output:
	// acme is pro at POST /login
	// 200 "login";q=5;w=60
	// acme is pro at POST /login
	// 200 "login";q=5;w=60
	// <nil>
}

func ExampleParse() {
	_, err := rules.Parse("rules.yaml", []byte(`limits:
  api: -5/s
routes:
  /search: apo
tears: {}
`))
	fmt.Println(err)
	// Output:
	// rules.yaml:2:8: limits.api: events "-5" is negative: use a positive number, or 0 to block
	// rules.yaml:4:12: routes./search: unknown limit "apo": did you mean api?
	// rules.yaml:5:1: tears: unknown field: did you mean tiers?
}
