// Package try holds the test shared by the router examples.
package try

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
)

// Router checks that ten requests for /items/7 are allowed and further ones are denied.
func Router(t *testing.T, router func(stint.Taker) (http.Handler, error)) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	h, err := router(node)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 12 {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/items/7", nil))
		status, body := http.StatusOK, "item 7\n"
		if i >= 10 {
			status, body = http.StatusTooManyRequests, ""
		}
		if w.Code != status || w.Header().Get("RateLimit-Policy") != `"items";q=10;w=60` || body != "" && w.Body.String() != body {
			t.Errorf("request %d: status %d, headers %v, body %q", i, w.Code, w.Header(), w.Body)
		}
	}
}
