package wrk

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestOneDenialFailsTheRun(t *testing.T) {
	testkit.RequireProgram(t, "wrk")
	var denied atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !denied.Swap(true) {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()
	_, err := Run(server.URL, time.Second, "function init() requests[1] = wrk.format() end")
	if err == nil || !strings.Contains(err.Error(), "not every request succeeded") || !denied.Load() {
		t.Errorf("got %v, want a failed request", err)
	}
}

func TestAllowedRequestsFailADeniedRun(t *testing.T) {
	testkit.RequireProgram(t, "wrk")
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	_, err := RunDenied(server.URL, time.Second, "function init() requests[1] = wrk.format() end")
	if err == nil || !strings.Contains(err.Error(), "not every request was denied") {
		t.Errorf("got %v, want an allowed request", err)
	}
}

func TestRunShorterThanASecond(t *testing.T) {
	testkit.RequireProgram(t, "wrk")
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	run, err := Run(server.URL, 200*time.Millisecond, "function init() requests[1] = wrk.format() end")
	if err != nil {
		t.Fatal(err)
	}
	seconds := float64(run.Responses) / run.Rate
	if seconds >= 1 {
		t.Errorf("wrk ran for %.2f s, want about 0.2", seconds)
	}
}
