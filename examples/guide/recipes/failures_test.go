package recipes

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

// The lockouts that "Count only failures" states.
func TestLockoutAfterParallelFailures(t *testing.T) {
	for algorithm, wantMinutes := range map[stint.Algorithm]int{stint.SlidingLog: 1, stint.TokenBucket: 24} {
		testkit.Bubble(t, func(t *testing.T) {
			h := httplimit.Must(open(t), httplimit.Options{Rules: []httplimit.Rule{{
				Limit:   stint.PerMinute(20).WithAlgorithm(algorithm).WithName("failures"),
				Key:     httplimit.Header("X-User"),
				Outcome: httplimit.CountStatus(http.StatusUnauthorized).WithoutHold(),
			}}})(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				time.Sleep(time.Millisecond)
				w.WriteHeader(http.StatusUnauthorized)
			}))
			fail := func() *httptest.ResponseRecorder { return send(h, 1, "ann", "/", "") }
			expectParallel(t, 500, 500, fail)
			seconds, _ := strconv.Atoi(fail().Header().Get("Retry-After"))
			if seconds/60 != wantMinutes {
				t.Errorf("%v: locked out for %d s, want %d min", algorithm, seconds, wantMinutes)
			}
			time.Sleep(time.Duration(seconds) * time.Second)
			expect(t, 1, 1, fail)
		})
	}
}
