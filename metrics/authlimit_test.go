package metrics_test

import (
	"context"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/metrics"
	"github.com/stint-go/stint/stinttest"
)

func TestSetsOfDigestsHaveNoSeries(t *testing.T) {
	node := stinttest.Node(t)
	if _, err := authlimit.NewPasswords(node, authlimit.Options{RememberFor: time.Hour}); err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	metrics.Handler(node, nil).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for limit, want := range map[string]bool{"login": true, "login-repeats": true, "login-seen": false, "login-known": false} {
		if got := strings.Contains(w.Body.String(), `limit="`+limit+`"`); got != want {
			t.Errorf("%s has series: %v, want %v", limit, got, want)
		}
	}
}

func TestGuardAttempts(t *testing.T) {
	node := stinttest.Node(t)
	for _, name := range []string{"first", "second", "third", "first"} {
		guard, err := authlimit.NewCodes(node, authlimit.Options{Limit: stint.PerHour(2).WithName(name)})
		if err != nil {
			t.Fatal(err)
		}
		for _, code := range []string{"", "right", "error", "wrong", "wrong", "right", "right", "right"} {
			guard.Check(t.Context(), authlimit.Attempt{Name: "ann", Secret: code}, func(context.Context) (bool, error) {
				return code == "right", map[string]error{"error": io.EOF}[code]
			})
		}
	}
	w := httptest.NewRecorder()
	metrics.Handler(node, &metrics.Options{MaxLimits: 1}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	const want = `stint_guard_attempts_total{guard="first",result="denied"} 10
stint_guard_attempts_total{guard="first",result="error"} 1
stint_guard_attempts_total{guard="first",result="right"} 1
stint_guard_attempts_total{guard="first",result="wrong"} 2
stint_guard_attempts_total{guard="other",result="denied"} 6
stint_guard_attempts_total{guard="other",result="error"} 2
stint_guard_attempts_total{guard="other",result="right"} 2
stint_guard_attempts_total{guard="other",result="wrong"} 4
#`
	if !strings.Contains(w.Body.String(), "counter\n"+want) {
		t.Errorf("got %s\nwant %s", w.Body, want)
	}
}
