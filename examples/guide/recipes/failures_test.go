package recipes

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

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

// checkPassword accepts the password "right", and fails like a database for "outage".
func checkPassword(_, password string) (bool, error) {
	if password == "outage" {
		return false, errors.New("database unavailable")
	}
	return password == "right", nil
}

// postForm returns a function that submits a login form. site is the browser's Sec-Fetch-Site.
func postForm(h http.Handler, site, email, password string) func() *httptest.ResponseRecorder {
	posts := 0
	return func() *httptest.ResponseRecorder {
		posts++
		target := fmt.Sprint("/login?email=decoy", posts)
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", target, strings.NewReader("email="+email+"&password="+password))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", site)
		h.ServeHTTP(w, r)
		return w
	}
}

func loginRule(name httplimit.Key) httplimit.Options {
	return httplimit.Options{Rules: []httplimit.Rule{{
		Limit:   stint.PerHour(5).WithName("login").WithMode(stint.Owner),
		Key:     httplimit.Join(httplimit.Key{}, name.Folded()),
		Outcome: httplimit.CountStatus(http.StatusUnauthorized).ResetOn(http.StatusOK),
	}}}
}

func formLogin(node *stint.Node) http.Handler {
	return LimitFormLogin(node, httplimit.Key{}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch right, err := checkPassword(r.PostFormValue("email"), r.PostFormValue("password")); {
		case err != nil:
			w.WriteHeader(http.StatusServiceUnavailable)
		case !right:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
}

func ginLogin(t *testing.T, node *stint.Node) http.Handler {
	attempts, err := httplimit.NewChecker(node, loginRule(httplimit.Argument()))
	if err != nil {
		t.Fatal(err)
	}
	gin.SetMode(gin.TestMode)
	router := gin.New()
	AddGinLogin(router, attempts, checkPassword)
	return router
}

func TestLoginsCountOnlyGuesses(t *testing.T) {
	for name, h := range map[string]http.Handler{"middleware": formLogin(open(t)), "Gin": ginLogin(t, open(t))} {
		t.Run(name, func(t *testing.T) {
			expect(t, 5, 20, postForm(h, "same-origin", "bob", "wrong"))
			expect(t, 0, 1, postForm(h, "same-origin", "BOB", "right"))

			expect(t, 4, 4, postForm(h, "same-origin", "ann", "typo"))
			expect(t, 20, 20, postForm(h, "same-origin", "ann", "outage"))
			if got := postForm(h, "same-origin", "ann", "right")().Code; got != http.StatusOK {
				t.Errorf("the right password got %d after an outage, want 200", got)
			}
			expect(t, 5, 20, postForm(h, "same-origin", "ann", "typo"))
		})
	}
}

func TestCrossSiteLoginsDoNotCount(t *testing.T) {
	h := formLogin(open(t))
	expect(t, 20, 20, postForm(h, "cross-site", "ann", "wrong"))
	expect(t, 5, 20, postForm(h, "same-origin", "ann", "wrong"))
}

func TestLoginRoutesShareOneCount(t *testing.T) {
	node := open(t)
	jsonLogin := httplimit.Must(node, loginRule(httplimit.JSONField("email")))(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	expect(t, 2, 2, postForm(formLogin(node), "same-origin", "ann", "wrong"))
	expect(t, 2, 2, postForm(ginLogin(t, node), "same-origin", "ann", "wrong"))
	expect(t, 1, 5, func() *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		jsonLogin.ServeHTTP(w, httptest.NewRequest("POST", "/sessions", strings.NewReader(`{"email": "Ann"}`)))
		return w
	})
}
