package metrics_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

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
