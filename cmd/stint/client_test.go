package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Whoever interrupts a verb that waits for an answer is told so, and not to look for the server.
func TestInterrupted(t *testing.T) {
	for _, wait := range []string{"0s", "1m"} {
		ctx, interrupt := context.WithCancelCause(t.Context())
		why := errors.New("interrupted")
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // else nobody notices that the client hangs up
			interrupt(why)
			<-r.Context().Done()
		}))
		cmd := root()
		cmd.SetArgs([]string{"take", "--server", server.URL, "--limit", "api", "--key", "u", "--wait", wait})
		if err := cmd.ExecuteContext(ctx); err != why {
			t.Errorf("--wait %s: got %v, want %v", wait, err, why)
		}
		server.Close()
	}
}

func TestParseServer(t *testing.T) {
	for _, tt := range []struct{ server, want string }{ // want "": an error
		{"127.0.0.1:8080", "127.0.0.1:8080"},
		{":8080", "127.0.0.1:8080"},
		{"http://node1:80", "node1:80"},
		{"http://node1:80/", "node1:80"},
		{"[::1]:8080", "[::1]:8080"},
		{"", ""},
		{"node1", ""},
		{"http://node1", ""},
		{"https://node1:8443", "node1:8443"},
		{"https://node1", "node1:443"},
		{"https://", ""},
		{"unix:", ""},
		{"node1:80/v1", ""},
		{"node1:80?x=1", ""},
		{"node1:http", ""},
		{"http://node1/debug/stint", "node1:80/debug/stint"},
		{"https://u:p@node1/debug/stint/#limits", "node1:443/debug/stint"},
		{"http://node1/", "node1:80"},
		{"http://node1/debug/stint?x=1", ""},
		{"ftp://node1/debug/stint", ""},
	} {
		var got string
		u, err := parseServer(tt.server)
		if err == nil {
			got = u.Host + strings.TrimRight(u.Path, "/")
		}
		if got != tt.want || (err == nil) != (tt.want != "") {
			t.Errorf("parseServer(%q) = %q, %v, want %q", tt.server, got, err, tt.want)
		}
	}
}

func TestWhen(t *testing.T) {
	for _, tt := range []struct {
		seconds float64
		want    string
	}{
		{0, ""},
		{0.0000001, " 1ms"},
		{0.6, " 600ms"},
		{1.2341, " 1.235s"},
		{719.2, " 12m0s"},
		{3600, " 1h0m0s"},
		{9e9, " more than 30 years"},
	} {
		if got := when(" ", tt.seconds); got != tt.want {
			t.Errorf("when(%g) = %q, want %q", tt.seconds, got, tt.want)
		}
	}
}

func TestUnknownAuthorityNamesItsFlag(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	cmd := root()
	cmd.SetArgs([]string{"limits", "--server", server.URL})
	if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), "check --server-ca") {
		t.Errorf("got %v", err)
	}
}
