package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	_ "github.com/stint-go/stint/internal/testkit" // hides the terminal's STINT_ settings
)

func TestService(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	if err := node.Ready(t.Context()); err != nil { // even a standalone node needs a moment
		t.Fatal(err)
	}
	h, err := service(node)
	if err != nil {
		t.Fatal(err)
	}
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w
	}
	for i := range 12 {
		want := http.StatusOK
		if i >= 10 {
			want = http.StatusTooManyRequests
		}
		if got := get("/").Code; got != want {
			t.Errorf("request %d: %d, want %d", i, got, want)
		}
	}
	for _, path := range []string{"/report", "/healthz", "/readyz"} {
		if got := get(path).Code; got != http.StatusOK {
			t.Errorf("%s: %d", path, got)
		}
	}
	const want = `stint_takes_total{limit="greetings",result="denied",source="shared"} 2`
	if got := get("/metrics").Body.String(); !strings.Contains(got, want) {
		t.Errorf("no %s in\n%s", want, got)
	}
}

// The service shuts down cleanly when its context ends.
func TestRunEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := run(ctx, "127.0.0.1:0", "127.0.0.1:0", ""); err != nil && !strings.Contains(err.Error(), http.ErrServerClosed.Error()) {
		t.Error(err)
	}
}
