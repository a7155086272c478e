package recipes

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/stinttest"
)

// "A rate per minute from your database" in docs/guide.md. A customer sends 10 requests a second to three replicas.
func TestRatePerMinute(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var (
			stored    int64
			lookupErr error
			policy    int64 // of the latest denial
			replicas  []http.Handler
			last      *httptest.ResponseRecorder // the latest denial
		)
		for _, node := range stinttest.Cluster(t, 3) {
			replicas = append(replicas, httplimit.Must(node, httplimit.Options{
				Rules: []httplimit.Rule{RatePerMinute(
					httplimit.ValueFunc(func(*http.Request) any { return "acme" }),
					func(*http.Request) (int64, error) { return stored, lookupErr },
				)},
				Observe: func(_ *http.Request, v *httplimit.Verdict) {
					if !v.OK {
						policy = v.Refused().Policy.Events
					}
				},
			})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
		}
		expectMinute := func(when string, least, most int) {
			t.Helper()
			allowed := 0
			for i := range 600 {
				w := httptest.NewRecorder()
				replicas[i%3].ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
				if w.Code == http.StatusOK {
					allowed++
				} else {
					last = w
				}
				time.Sleep(100 * time.Millisecond)
			}
			if allowed < least || allowed > most {
				t.Fatalf("%s, %d requests passed in a minute, want %d to %d", when, allowed, least, most)
			}
		}

		stored = 300
		expectMinute("under 300/min", 595, 600) // the burst and the refill
		stored = 30
		expectMinute("after an edit to 30/min", 28, 33) // the old rate can apply for 200 ms
		if body := last.Body.String(); !strings.Contains(body, "The limit of 30/min is used up") || policy != 30 {
			t.Errorf("a denial has the policy %d and the body %s, want the customer's rate of 30", policy, body)
		}
		stored, lookupErr = 0, errors.New("the database is down")
		expectMinute("while the lookup fails", 29, 31)
		lookupErr = nil
		expectMinute("under a rate of zero", 0, 0)
	})
}
