package main

import (
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
)

func TestDoctor(t *testing.T) {
	node, err := stint.Open(stint.Config{Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	server := httptest.NewServer(daemon.New(node, slog.New(slog.DiscardHandler)).Handler())
	defer server.Close()
	check := func(wantErr error, want string, flags ...string) {
		t.Helper()
		var out strings.Builder
		cmd := root()
		cmd.SetOut(&out)
		cmd.SetArgs(append([]string{"doctor", "--server", server.Listener.Addr().String()}, flags...))
		if err := cmd.ExecuteContext(t.Context()); !errors.Is(err, wantErr) || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "\x1b") {
			t.Errorf("got %q and %v, want %q and %v", out.String(), err, want, wantErr)
		}
	}
	check(nil, "one: no problems\n")
	check(nil, `{"node":"one","problems":[]}`, "--json")
	node.SetCheck("test", func() []stint.Problem {
		return []stint.Problem{{Kind: stint.ProblemLag, Peer: "two", Cause: "\x1b[2Jlate", Remedy: "Wait."}}
	})
	check(errNo, "[2Jlate\n  Wait.\n")
	check(errNo, `"kind":"lag","peer":"two"`, "--json")

	healthy, err := stint.Open(stint.Config{Name: "healthy"})
	if err != nil {
		t.Fatal(err)
	}
	defer healthy.Close(t.Context())
	last := httptest.NewServer(daemon.New(healthy, slog.New(slog.DiscardHandler)).Handler())
	defer last.Close()
	check(errNo, "Wait.\n\nhealthy ("+last.URL+"): no problems\n", "--server", last.URL)
}
