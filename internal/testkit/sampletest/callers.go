package sampletest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
)

// AtOnce makes n calls in parallel, and returns how many of them report true.
func AtOnce(n int, call func(i int) bool) int {
	var passed atomic.Int64
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if call(i) {
				passed.Add(1)
			}
		})
	}
	calls.Wait()
	return int(passed.Load())
}

// CountStatus spreads n parallel requests over the replicas, and returns how many of them get the status.
func CountStatus(status int, replicas []http.Handler, n int, request func() *http.Request) int {
	return AtOnce(n, func(i int) bool {
		w := httptest.NewRecorder()
		replicas[i%len(replicas)].ServeHTTP(w, request())
		return w.Code == status
	})
}

// Guesses posts 30 parallel logins without a password to path, and returns how many of them get 401.
func Guesses(replicas []http.Handler, path string) int {
	return CountStatus(http.StatusUnauthorized, replicas, 30, func() *http.Request {
		r := httptest.NewRequest("POST", path, strings.NewReader(`""`))
		r.Header.Set("Content-Type", "application/json")
		return r
	})
}
