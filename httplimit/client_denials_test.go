package httplimit

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// scripted returns the response of a script to a request with the given method.
func scripted(method, answer, body string) *http.Response {
	resp, _ := (&script{answers: []string{answer}}).RoundTrip(&http.Request{Method: method})
	resp.Body = io.NopCloser(strings.NewReader(body))
	return resp
}

// attempts returns how often tr sends r if the first response is answer. Like many mocks, its
// base does not set Response.Request.
func attempts(t *testing.T, tr Transport, r *http.Request, answer, body string) (n int) {
	testkit.Bubble(t, func(t *testing.T) {
		tr.Base = baseFunc(func(*http.Request) (*http.Response, error) {
			resp := scripted("", answer, body)
			resp.Request, answer = nil, "200"
			n++
			return resp, nil
		})
		if _, err := tr.RoundTrip(r); err != nil {
			t.Fatal(err)
		}
	})
	return n
}

func TestForbiddenWithExhaustedBudget(t *testing.T) {
	const exhausted = "403 " + exhaustedUntil + "30"
	for _, tt := range []struct {
		method, answer, body string
		limited              bool
	}{
		{"GET", exhausted, "", true},
		{"DELETE", `403 RateLimit: "a";r=0;t=30`, "", true},
		{"POST", exhausted, `{"message":"API rate limit exceeded"}`, true},
		{"POST", exhausted + "|Content-Type: application/problem+json", `{"code":"RATE_LIMITED"}`, true},
		{"POST", exhausted + "|Content-Type: text/plain", "Rate-limit reached", true},
		{"PATCH", exhausted + "|Content-Type: text/html", "<h1>Too Many Requests</h1>", true},
		{"POST", exhausted, "not yours", false},
		{"POST", exhausted, "above the corporate limit", false},
		{"POST", exhausted, `{"error":"forbidden","rate_limit":{"remaining":0}}`, false},
		{"POST", exhausted + "|Content-Type: text/html", `Forbidden. <a href="/docs/rate-limits">Docs</a>`, false},
		{"PATCH", exhausted, "", false},
		{"GET", "403", "you may not read rate limits", false},
		{"GET", "403 X-RateLimit-Remaining: 1|X-RateLimit-Reset: 30", "", false},
	} {
		wantWait, wantAttempts := time.Duration(0), 1
		if tt.limited {
			wantWait, wantAttempts = 30*time.Second, 2
		}
		if wait, limited := RateLimited(scripted(tt.method, tt.answer, tt.body)); wait != wantWait || limited != tt.limited {
			t.Errorf("%+v: got %v, %t", tt, wait, limited)
		}
		if n := attempts(t, Transport{RateLimited: RateLimited}, &http.Request{Method: tt.method}, tt.answer, tt.body); n != wantAttempts {
			t.Errorf("%+v: %d attempts", tt, n)
		}
	}
	keyed := &http.Request{Method: "POST", Header: http.Header{"Idempotency-Key": {"1"}}}
	if n := attempts(t, Transport{RateLimited: RateLimited}, keyed, exhausted, ""); n != 2 {
		t.Errorf("POST with an Idempotency-Key: %d attempts", n)
	}
	unknown := scripted("", exhausted, "")
	unknown.Request = nil
	if _, limited := RateLimited(unknown); limited {
		t.Error("a response without its request is limited")
	}
}

func TestZeroDoesNotHideAWait(t *testing.T) {
	const zero, want = "429 Retry-After: 0|", 30 * time.Second
	for _, answer := range []string{
		zero + `RateLimit: "a";r=0;t=30`,
		zero + "RateLimit-Remaining: 0|RateLimit-Reset: 30",
		`429 RateLimit: "a";r=0;t=0|RateLimit-Remaining: 0|RateLimit-Reset: 30`,
		`503 Retry-After: Tue, 01 Dec 2026 11:59:59 GMT|RateLimit: "a";r=0;t=30` + skewedDate,
	} {
		if wait, _ := RetryAfter(scripted("GET", answer, "")); wait != want {
			t.Errorf("%s: got %v", answer, wait)
		}
	}
	if wait, _ := RetryAfter(&http.Response{Header: http.Header{"Retry-After": {"", "0", "30"}}}); wait != want {
		t.Errorf("repeated Retry-After: got %v", wait)
	}
	for _, tt := range []struct {
		answer, body string
		want         time.Duration
	}{
		{zero, `{"retry_after":30}`, want},
		{zero, `{"retry_after":3600}`, noRetry},
		{zero + exhaustedUntil + "30", "", want},
		{"429 " + exhaustedUntil + "0", `{"retry_after":30}`, want},
		{"429 X-RateLimit-Reset-After: 0|" + exhaustedUntil + "30", "", want},
		{"403 Retry-After: 0", secondaryBody, time.Minute},
		{"200 Retry-After: 0|X-RateLimit-Remaining: 4|X-RateLimit-Reset: 30", graphQLBody, want},

		// A zero still outranks a guess, and a reset that would end the retries.
		{zero + "X-RateLimit-Reset: 30", "", firstPause},
		{"429 X-GitHub-Request-Id: 1|" + exhaustedUntil + "0", "", firstPause},
		{zero + exhaustedUntil + "3600", "", firstPause},
		{zero + `RateLimit: "a";r=0;t=3600`, "", firstPause},
		{`429 RateLimit: "a";r=0;t=0|` + exhaustedUntil + "3600", "", firstPause},
		{`429 RateLimit: "a";r=0;t=0|RateLimit-Remaining: 0|RateLimit-Reset: 3600`, "", firstPause},
		{"429 X-RateLimit-Reset-After: 0|" + exhaustedUntil + "3600", "", firstPause},
	} {
		t.Run("", func(t *testing.T) { checkRetry(t, Transport{CheckSuccesses: true}, tt.answer, tt.body, tt.want) })
	}
}

func TestSpellingsOfTime(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"2026-12-01 17:31:00+00:00":  5*time.Hour + 31*time.Minute,
		"2026-12-01 12:00:05.5Z":     5500 * time.Millisecond,
		"2026-12-01T13:00:05+0100":   5 * time.Second,
		"01/Dec/2026:13:00:05 +0100": 5 * time.Second,
		"2026/12/01 12:00:05":        5 * time.Second,
		"2026/12/01 13:00:05":        0, // may be local time
		"1796126405250000":           5250 * time.Millisecond,
		"1796126405250000000":        5250 * time.Millisecond,
		"9223372036854775807":        longestWait,
	} {
		for _, header := range []string{"Retry-After: ", exhaustedUntil} {
			if wait, _ := RateLimited(scripted("GET", "429 "+header+value+skewedDate, "")); wait != want {
				t.Errorf("%s%s: got %v, want %v", header, value, wait, want)
			}
		}
	}
}

func TestRateLimitItemNames(t *testing.T) {
	for item, want := range map[string]bool{"default;a=0;w=30": true, "default;r=0;t=30": true, "default;a=1;w=30": false, "5;a=0;w=30": false} {
		if wait, said := RetryAfter(scripted("GET", "429 RateLimit: "+item, "")); said != want || said && wait != 30*time.Second {
			t.Errorf("%s: got %v, %t", item, wait, said)
		}
	}
}

func TestCapInErrorInfo(t *testing.T) {
	for name, want := range map[string]time.Duration{
		"defaultPerDayPerProject": stint.Never, "DailyRequests": stint.Never, "MonthlyRequests": stint.Never,
		"UnitsPerMinutePerUser": 7 * time.Second, "DailyReportRequestsPerMinute": 7 * time.Second,
	} {
		body := `{"error":{"code":429,"details":[{"metadata":{"service":"DailyNews","quota_limit":"` + name + `"}},{"retryDelay":"7s"}]}}`
		if wait, _ := RateLimited(scripted("POST", "429", body)); wait != want {
			t.Errorf("%s: got %v, want %v", name, wait, want)
		}
	}
}

func TestIdempotentMethodsAreRetried(t *testing.T) {
	for method, want := range map[string]int{
		"QUERY": 2, "PROPFIND": 2, "REPORT": 2, "SEARCH": 2, "MKCOL": 2,
		"POST": 1, "PATCH": 1, "LOCK": 1, "CONNECT": 1, "CHARGE": 1, "MERGE": 1,
	} {
		if n := attempts(t, Transport{}, &http.Request{Method: method}, "503", ""); n != want {
			t.Errorf("%s: %d attempts, want %d", method, n, want)
		}
	}
}
