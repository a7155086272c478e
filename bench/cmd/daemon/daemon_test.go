package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

func TestMain(m *testing.M) {
	serveBaselineIfChild()
	m.Run()
}

func needWrk(t *testing.T) {
	t.Helper()
	testkit.RequireProgram(t, "wrk")
}

func TestSmoke(t *testing.T) {
	needWrk(t)
	results := quick.measure(t.Output())[0]
	for _, f := range forms {
		if ratios := results.Values(f.name, "stint", "ratio", "x"); len(ratios) != 1 || ratios[0] <= 0 {
			t.Errorf("%s: got ratios %v, want one that is positive", f.name, ratios)
		}
	}
}

func TestOneDenialFailsTheRun(t *testing.T) {
	needWrk(t)
	var denied atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !denied.Swap(true) {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()
	if _, err := wrk(server.URL, "{}", quick.length); err == nil || !strings.Contains(err.Error(), "not every request succeeded") {
		t.Errorf("got %v, want a failed request", err)
	}
}
