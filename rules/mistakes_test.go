package rules_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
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

func TestHiddenBanIsReported(t *testing.T) {
	const limits = "limits: {flood: 100/min ban=1h, search: 10/min}\n"
	for file, want := range map[string]int{
		"routes: {default: [100/min ban=1h, 10/min]}":                   1,
		limits + "routes: {/search: [flood, search]}":                   1,
		limits + "routes: {/search: [flood, search], default: [flood]}": 0,
		limits + "routes: {/a: [flood, 60/min], /b: [flood, 60/min]}":   0,
		"routes: {default: [100/min, 10/min ban=1h]}":                   0,
		"routes: {default: [100/day ban=1h, 10/min]}":                   0,
	} {
		var log strings.Builder
		path := filepath.Join(t.TempDir(), "rules.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		node, err := stint.Open(stint.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(context.Background())
		if _, err := rules.Open(node, path, &rules.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}); err != nil {
			t.Fatal(err)
		}
		if got := node.Problems(); len(got) != want || strings.Count(log.String(), "can never fire") != want {
			t.Errorf("%s: got %+v and the log %q", file, got, &log)
		}
	}
}
