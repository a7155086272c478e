package manual_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
)

// "Use a daemon instead of a node" in docs/reference/http.md.
func TestMiddlewareWhileTheDaemonIsDown(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	daemonURL := down.URL

	remote, err := client.New(client.Config{URL: daemonURL, Failure: client.FailOpen})
	must(t, err)
	defer remote.Close()
	closed, err := client.New(client.Config{URL: daemonURL, Failure: client.FailClosed})
	must(t, err)
	defer closed.Close()
	unset, err := client.New(client.Config{URL: daemonURL})
	must(t, err)
	defer unset.Close()

	for name, tt := range map[string]struct {
		taker  stint.Taker
		failed httplimit.Failed
		want   int
	}{
		"client.FailOpen":      {remote, httplimit.FailClosed, http.StatusOK},
		"client.FailClosed":    {closed, "", http.StatusTooManyRequests},
		"neither setting":      {unset, "", http.StatusOK},
		"httplimit.FailClosed": {unset, httplimit.FailClosed, http.StatusServiceUnavailable},
	} {
		options := httplimit.PerClient(stint.PerMinute(10).WithName("api"))
		options.Failed = tt.failed
		limited := httplimit.Must(tt.taker, options)
		w := httptest.NewRecorder()
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if w.Code != tt.want {
			t.Errorf("%s: got %d, want %d", name, w.Code, tt.want)
		}
	}
}
