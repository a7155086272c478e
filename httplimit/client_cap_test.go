package httplimit

import (
	"net/http"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// One user's daily cap ends that request, and does not pause the host's other users.
func TestTransportCapInHeaders(t *testing.T) {
	const user = "429 X-Rate-Limit-Remaining: 9|X-Rate-Limit-Reset: 900|X-User-Limit-24hour-"
	for answer, attempts := range map[string]int{
		user + "Remaining: 0|X-User-Limit-24hour-Reset: 946695600":                                                             1, // in three hours
		"429 X-App-Limit-24hour-Remaining: 0|X-App-Limit-24hour-Reset: 10800":                                                  1,
		"429 X-Quota-Remaining-Month: 0|X-Quota-Reset-Month: 10800":                                                            1,
		"429 X-RateLimit-Remaining: 0|X-RateLimit-Reset: 20|X-User-Limit-24hour-Remaining: 0|X-User-Limit-24hour-Reset: 10800": 1,
		"429 RateLimit-Remaining: 0|RateLimit-Reset: 20|X-Quota-Remaining-Month: 0|X-Quota-Reset-Month: 10800":                 1,

		user + "Remaining: 0|X-User-Limit-24hour-Reset: 30":                   2,
		user + "Remaining: 0|X-User-Limit-24hour-Reset: 10800|Retry-After: 5": 2,
		user + "Remaining: 1|X-User-Limit-24hour-Reset: 10800":                2,
		user + "Reset: 10800": 2,
		"429 X-Monthly-Free-Remaining: 0|X-Monthly-Free-Reset: 10800": 2,
		"429 X-Trial-Remaining: 0|X-Trial-Reset: 10800":               2,
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			s := &script{answers: []string{answer}, start: time.Now()}
			limit := r.Standalone().Limiter(stint.PerSecond(50))
			transport := &Transport{Base: s, Limit: limit, ShareRetryAfter: true, RateLimited: RateLimited, MaxWait: 6 * time.Hour}
			resp, err := (&http.Client{Transport: transport}).Get("http://a.test/")
			if err != nil {
				r.T.Fatal(err)
			}
			resp.Body.Close()
			if paused := limit.PeekN("a.test", 0).Banned; len(s.at) != attempts || paused || time.Since(s.start) > time.Minute {
				r.T.Errorf("%s: attempts at %v, paused: %t; want %d within a minute, and no pause", answer, s.at, paused, attempts)
			}
		})
	}
}

// A cap that is itself the exhausted budget states its wait, which a batch job may sit out.
func TestCapThatStatesItsWait(t *testing.T) {
	resp := &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody, Header: http.Header{
		"X-Ratelimit-Remaining-Requests-Day": {"0"}, "X-Ratelimit-Reset-Requests-Day": {"10800"},
	}}
	if wait, limited := RateLimited(resp); wait != 3*time.Hour || !limited {
		t.Errorf("got %v, %t, want three hours", wait, limited)
	}
}
