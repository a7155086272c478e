package strict_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Under FailClosed, middleware blames the limiter only for a denial that the failure policy has decided.
func TestSpentQuotaIsNoOutage(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		quota := stint.PerDay(1).WithName("quota").WithMode(stint.Strict).WithOnFailure(stint.FailClosed)
		limited := httplimit.Must(r.nodes[0], httplimit.Options{Rules: []httplimit.Rule{{Limit: quota}}})
		handler := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		get := func() *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			return w
		}
		if w := get(); w.Code != http.StatusOK {
			r.Fatalf("the first request got %d %s, want 200", w.Code, w.Body)
		}

		// The store denies the first of these, and the node can deny the second from memory.
		for range 2 {
			if w := get(); w.Code != http.StatusTooManyRequests || !strings.Contains(w.Body.String(), "is used up") {
				r.Errorf("got %d %s, want 429 for a limit that is used up", w.Code, w.Body)
			}
		}
	})
}
