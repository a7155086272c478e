package httplimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

// The mux ignores the override, and serves the form with the status of a right password.
func TestMethodOverrideClearsNoFailures(t *testing.T) {
	guesses, mux := 0, http.NewServeMux()
	mux.HandleFunc("GET /login", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /login", func(w http.ResponseWriter, _ *http.Request) {
		guesses++
		w.WriteHeader(http.StatusUnauthorized)
	})
	h := httplimit.Must(stinttest.Node(t), httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerHour(5).WithName("login"), Routes: []string{"POST /login"}, Outcome: httplimit.CountStatus(401).ResetOn(200),
	}}})(mux)
	for range 20 {
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/login", nil))
		form := httptest.NewRequest("GET", "/login", nil)
		form.Header.Set("X-HTTP-Method-Override", "POST")
		h.ServeHTTP(httptest.NewRecorder(), form)
	}
	if guesses != 5 {
		t.Errorf("got %d guesses, want 5", guesses)
	}
}
