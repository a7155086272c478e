package rules_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
)

func TestUntrustedProxyIsReported(t *testing.T) {
	const routes = "routes: {default: 5/h}\n"
	for _, tt := range []struct {
		file, user string
		want       int
	}{
		{routes, "", 1},
		{routes + "trusted_proxies: [10.1.0.0/16]", "", 1},
		{routes + "trusted_proxies: [10.0.0.0/16]", "", 0},
		{routes, "ann", 0},
	} {
		node, err := stint.Open(stint.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(context.Background())
		set, err := rules.Parse("rules.yaml", []byte(tt.file))
		if err != nil {
			t.Fatal(err)
		}
		limited, err := rules.Middleware(node, set, func(*http.Request) rules.Caller { return rules.Caller{Key: tt.user} }, httplimit.Options{})
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = "10.0.0.9:1"
		r.Header.Set("X-Forwarded-For", "203.0.113.1")
		limited(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), r)
		if got := node.Problems(); len(got) != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
