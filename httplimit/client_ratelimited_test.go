package httplimit

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/backoff"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

const exhaustedUntil = "X-RateLimit-Remaining: 0|X-RateLimit-Reset: "

// github403 starts a 403 from GitHub, for which an exhausted budget means a denial whatever the method.
const github403 = "403 X-GitHub-Request-Id: 1|"

func TestTransportRateLimited(t *testing.T) {
	const date = "|Date: Tue, 01 Dec 2026 12:00:00 GMT" // Unix time 1796126400; the bubble starts at 946684800
	const none, fallback = -1, 4 * time.Second
	for answer, want := range map[string]time.Duration{
		"403 Retry-After: 30":                                        30 * time.Second,
		"403 Retry-After: 30|X-RateLimit-Remaining: 4000":            30 * time.Second,
		"403 Retry-After: 7|" + exhaustedUntil + "30":                7 * time.Second,
		`429 RateLimit: "a";r=0;t=7`:                                 7 * time.Second,
		github403 + exhaustedUntil + "1796126430" + date:             30 * time.Second,
		"429 " + exhaustedUntil + "1796126430" + date:                30 * time.Second,
		"429 " + exhaustedUntil + "1796126430.5" + date:              30500 * time.Millisecond,
		"429 " + exhaustedUntil + "1796126430250" + date:             30250 * time.Millisecond,
		"429 " + exhaustedUntil + "2026-12-01T13:00:30+01:00" + date: 30 * time.Second,
		"429 " + exhaustedUntil + "30" + date:                        30 * time.Second,
		github403 + exhaustedUntil + "946684830":                     30 * time.Second,
		"429 X-RateLimit-Remaining: 0.0|X-RateLimit-Reset: 1.5":      1500 * time.Millisecond,
		`403 RateLimit: "a";r=0;t=7`:                                 7 * time.Second,
		"403 " + exhaustedUntil + "30":                               30 * time.Second,
		"503 Retry-After: 2":                                         2 * time.Second,
		"503":                                                        0,

		"429": fallback,
		"429 X-RateLimit-Remaining: 9|X-RateLimit-Reset: 30": fallback,
		github403 + exhaustedUntil + "1796126399" + date:     fallback,
		"429 " + exhaustedUntil + "NaN":                      fallback,
		"429 " + exhaustedUntil + "-5":                       fallback,

		"403": none,
		"403 X-RateLimit-Remaining: 9|X-RateLimit-Reset: 30": none,
		"403 X-RateLimit-Reset: 30":                          none,
		"403 Retry-After: soon|" + exhaustedUntil + "soon":   none,
		github403 + exhaustedUntil + "1796126461" + date:     none, // above MaxWait
		"429 " + exhaustedUntil + strings.Repeat("9", 30):    none,
		"404 " + exhaustedUntil + "30":                       none,
		"200 " + exhaustedUntil + "30":                       none,
	} {
		testkit.Bubble(t, func(t *testing.T) {
			s := &script{answers: []string{answer}, start: time.Now()}
			resp, err := (&http.Client{Transport: &Transport{Base: s, Backoff: -1, RateLimited: RateLimited}}).Get("http://a.test/")
			if err != nil {
				t.Fatal(err)
			}
			wantAt, wantStatus := []time.Duration{0, want}, "200"
			if want == none {
				wantAt, wantStatus = wantAt[:1], answer[:3]
			}
			if !slices.Equal(s.at, wantAt) || fmt.Sprint(resp.StatusCode) != wantStatus {
				t.Errorf("%s: got %d after attempts at %v, want %s after %v", answer, resp.StatusCode, s.at, wantStatus, wantAt)
			}
		})
	}
}

func TestTransportRateLimitedBounds(t *testing.T) {
	always := func(*http.Response) (time.Duration, bool) { return time.Second, true }
	for _, tt := range []struct {
		name, method, answer string
		hook                 func(*http.Response) (time.Duration, bool)
		maxWait, timeout     time.Duration
		oneShotBody          bool
		want                 string // the times of the attempts
	}{
		{name: "backoff", answer: "429", hook: RateLimited, want: "[0s 4s 12s 28s 1m0s]"},
		{name: "backoff up to MaxWait", answer: "429", hook: RateLimited, maxWait: 5 * time.Second, want: "[0s 4s 9s 14s 19s]"},
		{name: "deadline", answer: "429", hook: RateLimited, timeout: 10 * time.Second, want: "[0s 4s]"},
		{name: "POST after 403", method: "POST", answer: "403 Retry-After: 1", hook: RateLimited, want: "[0s 1s 2s 3s 4s]"},
		{name: "body without GetBody", method: "PUT", answer: "403 Retry-After: 1", hook: RateLimited, oneShotBody: true, want: "[0s]"},
		{name: "POST after 503", method: "POST", answer: "503", hook: always, want: "[0s]"},
		{name: "POST after 500", method: "POST", answer: "500", hook: always, want: "[0s]"},
		{name: "PUT after 500", method: "PUT", answer: "500", hook: always, want: "[0s 1s 2s 3s 4s]"},
		{name: "success", answer: "200", hook: always, want: "[0s]"},
		{name: "403 without a hook", answer: "403 Retry-After: 1", want: "[0s]"},
		{name: "reset without a hook", answer: "429 " + exhaustedUntil + "30", want: "[0s 0s 0s 0s 0s]"},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			s := &script{answers: slices.Repeat([]string{tt.answer}, 5), start: time.Now()}
			var body io.Reader = strings.NewReader("payload")
			if tt.oneShotBody {
				body = io.MultiReader(body)
			}
			req, err := http.NewRequest(cmp.Or(tt.method, "GET"), "http://a.test/", body)
			if err != nil {
				t.Fatal(err)
			}
			transport := &Transport{Base: s, Backoff: -1, MaxWait: tt.maxWait, RateLimited: tt.hook}
			resp, err := (&http.Client{Transport: transport, Timeout: tt.timeout}).Do(req)
			if err != nil {
				t.Fatalf("%s: %v", tt.name, err)
			}
			defer resp.Body.Close()
			if fmt.Sprint(s.at) != tt.want || time.Since(s.start) != s.at[len(s.at)-1] {
				t.Errorf("%s: returned after %v and attempts at %v, want %s", tt.name, time.Since(s.start), s.at, tt.want)
			}
			if text, _ := io.ReadAll(resp.Body); string(text) != "text" || fmt.Sprint(resp.StatusCode) != tt.answer[:3] {
				t.Errorf("%s: got %d %q, want the last response", tt.name, resp.StatusCode, text)
			}
			if slices.ContainsFunc(s.bodies, func(b string) bool { return b != "payload" }) {
				t.Errorf("%s: sent %q", tt.name, s.bodies)
			}
		})
	}
}

// An API denies everything for 20 s while 30 callers on three nodes share a limit of 10/s.
func TestTransportSharesRateLimited(t *testing.T) {
	for _, tt := range []struct {
		answer     string
		maxDenials int64
	}{
		{"429", 15}, // one per node and pause
		{"403 Retry-After: 20", 3},
		{github403 + exhaustedUntil + "20", 3},
	} {
		for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, pace := r.Cluster(3), stint.PerSecond(10).WithAlgorithm(stint.LeakyBucket).WithMode(mode)
				start := time.Now()
				var denials, failures atomic.Int64
				api := baseFunc(func(req *http.Request) (*http.Response, error) {
					defer time.Sleep(10 * time.Millisecond) // the node's next caller gets its place meanwhile
					if time.Since(start) >= 20*time.Second {
						return new(script).RoundTrip(req)
					}
					denials.Add(1)
					return (&script{answers: []string{tt.answer}}).RoundTrip(req)
				})
				var wg sync.WaitGroup
				for i := range 30 {
					transport := &Transport{Base: api, Limit: nodes[i%3].Limiter(pace), ShareRetryAfter: true, RateLimited: RateLimited}
					wg.Go(func() {
						if resp, err := (&http.Client{Transport: transport}).Get("http://a.test/"); err != nil || resp.StatusCode != 200 {
							failures.Add(1)
						}
					})
				}
				wg.Wait()
				if took := time.Since(start); failures.Load() > 0 || denials.Load() > tt.maxDenials || took > time.Minute {
					r.Errorf("%s, %v: %d failures and %d denials in %v", tt.answer, mode, failures.Load(), denials.Load(), took)
				}
			})
		}
	}
}

// wait returns the delay after a 429 with the headers of resp, or false if it exceeds MaxWait.
func (t *Transport) wait(resp *http.Response, try int) (time.Duration, bool) {
	pause, _ := t.denial(&http.Response{StatusCode: http.StatusTooManyRequests, Header: resp.Header}, try)
	return backoff.Delay(pause, try, t.Backoff, t.MaxWait)
}

// Whatever the headers say, the wait is in range and the transport does not retry at once.
func FuzzRateLimited(f *testing.F) {
	for _, reset := range []string{"0", "1.5", "1796126430", "1796126430250", "9999-12-01T12:00:00Z", "Inf", strings.Repeat("9", 400)} {
		f.Add(reset, "Tue, 01 Dec 2026 12:00:00 GMT", uint8(200))
	}
	f.Fuzz(func(t *testing.T, reset, date string, retries uint8) {
		resp := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{
			"X-Ratelimit-Remaining": {"0"}, "X-Ratelimit-Reset": {reset}, "Date": {date},
		}}
		if wait, limited := RateLimited(resp); !limited || wait < 0 || wait > longestWait {
			t.Errorf("got %v, %v", wait, limited)
		}
		if next, ok := (&Transport{RateLimited: RateLimited}).wait(resp, int(retries)+1); ok && (next <= 0 || next > time.Minute) {
			t.Errorf("the transport waits %v", next)
		}
	})
}
