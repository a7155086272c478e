package httplimit

import (
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// The checks for mistakes must not read more of a denied request the larger it is.
func TestDenialCostsTheSameForAHugeRequest(t *testing.T) {
	huge := func(part string) string { return strings.Repeat(part, 4<<20/len(part)) }
	header := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	path := func(r *http.Request) { r.URL.Path += huge("%41"); r.RequestURI = "/api" + r.URL.Path }
	for name, enlarge := range map[string]func(*http.Request){
		"path":            path,
		"User-Agent":      header("User-Agent", huge("A")),
		"Authorization":   header("Authorization", huge("a")),
		"X-Forwarded-For": header("X-Forwarded-For", huge(" ")),
		"X-Real-Ip":       header("X-Real-Ip", huge("1")),
		"Forwarded":       header("Forwarded", huge(",")),
		"many lines":      func(r *http.Request) { r.Header["Forwarded"] = make([]string, 1<<20) },
	} {
		for kind, key := range map[string]Key{"address": {}, "missing": Header("X-User"), "fallback": Header("X-User").Or(Key{})} {
			h, _ := stand(t, alone(t), Options{Rules: []Rule{{Limit: stint.PerHour(1), Key: key}}, Logger: slog.New(slog.DiscardHandler)})
			small, large := httptest.NewRequest("GET", "/x", nil), httptest.NewRequest("GET", "/x", nil)
			small.RemoteAddr, large.RemoteAddr = "10.1.2.3:1", "10.1.2.3:1"
			enlarge(large)
			// The fastest of many runs was not interrupted. Reading 4 MB once takes over 30 times as long as a denial.
			fastest := map[*http.Request]time.Duration{small: math.MaxInt64, large: math.MaxInt64}
			for range 20 {
				for r := range fastest {
					w, start := httptest.NewRecorder(), time.Now()
					h.ServeHTTP(w, r)
					if w.Code == http.StatusTooManyRequests {
						fastest[r] = min(fastest[r], time.Since(start))
					}
				}
			}
			if fastest[small] == math.MaxInt64 || fastest[large] > 10*fastest[small] {
				t.Errorf("%s, by %s key: a denial takes %v, but %v for a small request", name, kind, fastest[large], fastest[small])
			}
		}
	}
}
