package daemon

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
)

func TestClientCountsByOutcome(t *testing.T) {
	d, c := asking(t, client.Config{})
	l := stint.PerDay(10).WithName("reported")
	limiter := d.node.Limiter(l)
	limited, err := httplimit.New(c, httplimit.Options{Rules: []httplimit.Rule{{Limit: l, Outcome: httplimit.ReportedCost()}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, cost := range []int64{0, 4, 300, 1} { // the last is denied
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		limited(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			httplimit.SetCost(r.Context(), cost)
			disconnect()
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	}
	if used, err := limiter.Reset(t.Context(), "192.0.2.1"); used != 304 || err != nil {
		t.Errorf("the daemon counted %d, %v, want 304", used, err)
	}
}
