package httplimit

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// cannedTransport gives the same result for every request.
type cannedTransport struct {
	status int
	err    error
}

func (c cannedTransport) RoundTrip(*http.Request) (*http.Response, error) {
	if c.err != nil {
		return nil, c.err
	}
	return &http.Response{StatusCode: c.status, Header: http.Header{"Retry-After": {"1"}}, Body: http.NoBody}, nil
}

func TestTransportReturnsErrors(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		broken := errors.New("broken")
		for _, base := range []cannedTransport{{err: broken}, {status: http.StatusTooManyRequests}} {
			r, _ := http.NewRequest("PUT", "http://a.example/", strings.NewReader("x"))
			r.GetBody = func() (io.ReadCloser, error) { return nil, broken }
			if _, err := (&Transport{Base: base}).RoundTrip(r); !errors.Is(err, broken) {
				t.Errorf("%+v: got %v", base, err)
			}
		}
		r, _ := http.NewRequest("GET", "http://a.example/", nil)
		_, err := (&Transport{Base: cannedTransport{}, ShareRetryAfter: true}).RoundTrip(r)
		if err == nil || !strings.Contains(err.Error(), "set Transport.Limit") {
			t.Errorf("sharing without a limit: got %v", err)
		}
	})
}

func TestStatedWaitsAtTheirBoundaries(t *testing.T) {
	for lines, want := range map[string]time.Duration{
		"Retry-After-Ms: 0|Retry-After: 2":                                                         2 * time.Second,
		`RateLimit: (a b), a;r=0;t=9, "b";r=0;t=2, "c";r=0;t=1`:                                    9 * time.Second,
		`RateLimit: "a";r=0;t=0|X-RateLimit-Reset: 9`:                                              0,
		`RateLimit: "a";r=0;t=-1|X-RateLimit-Reset: 9`:                                             9 * time.Second,
		`RateLimit: "a";r=0|X-RateLimit-Reset: 9`:                                                  9 * time.Second,
		`RateLimit: "a";t=1|X-RateLimit-Reset: 9`:                                                  9 * time.Second,
		"RateLimit: remaining=0, reset=0|X-RateLimit-Reset: 9":                                     0,
		"RateLimit: remaining=0, reset=-1|X-RateLimit-Reset: 9":                                    9 * time.Second,
		"RateLimit: remaining=0|X-RateLimit-Reset: 9":                                              9 * time.Second,
		"X-RateLimit-Reset: 60":                                                                    time.Minute,
		"X-RateLimit-Reset: 61":                                                                    0,
		"X-Password-Reset: 9":                                                                      0,
		"X-RateLimit-Reset-Tokens: 9|X-RateLimit-Remaining-Tokens: 4|X-RateLimit-Limit-Tokens: 10": 9 * time.Second,
		"X-RateLimit-Reset-Tokens: 9|X-RateLimit-Remaining-Tokens: 5|X-RateLimit-Limit-Tokens: 10": 0,
		"X-RateLimit-Reset-Tokens: 9|X-RateLimit-Remaining-Tokens: 5":                              9 * time.Second,
	} {
		resp := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{}}
		for line := range strings.SplitSeq(lines, "|") {
			name, value, _ := strings.Cut(line, ": ")
			resp.Header.Set(name, value)
		}
		if got, limited := RateLimited(resp); got != want || !limited {
			t.Errorf("%s: got %v, %t, want %v", lines, got, limited, want)
		}
	}
}
