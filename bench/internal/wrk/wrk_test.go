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
