package recipes

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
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

// "Limit calls outside HTTP" in docs/guide.md. Two teams call two tools, each five times a second, on three replicas in parallel.
func TestLimitTools(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var replicas []func(context.Context, Tool, string) (bool, error)
		for _, node := range stinttest.Cluster(t, 3) {
			replicas = append(replicas, LimitTools(node))
		}
		search, mail := Tool{ID: "search", Rate: 30, TeamRate: 100}, Tool{ID: "mail", Rate: 1000, TeamRate: 20}
		expectMinute := func(when string, searches, mails int64) {
			t.Helper()
			var allowed [2]atomic.Int64
			for i := range 300 {
				var calls sync.WaitGroup
				for j, tool := range []Tool{search, mail} {
					for k, team := range []string{"red", "blue"} {
						calls.Go(func() {
							ok, err := replicas[(i+k)%3](t.Context(), tool, team)
							if err != nil {
								t.Error(err)
							}
							if ok {
								allowed[j].Add(1)
							}
						})
					}
				}
				time.Sleep(200 * time.Millisecond)
				calls.Wait()
			}
			for j, want := range []int64{searches, mails} {
				if got := allowed[j].Load(); got < want-3 || got > want+3 {
					t.Errorf("%s, tool %d got %d calls in a minute, want %d", when, j, got, want)
				}
			}
		}

		expectMinute("at first", 2*30, 2*2*20) // the burst and the refill
		expectMinute("then", 30, 2*20)
		search.Rate = 90
		expectMinute("after a raise", 60+90, 2*20)
		search.Rate = 10
		expectMinute("after a cut", 10, 2*20)
	})
}
