package httplimit

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// An observer makes a request take the general path.
func TestPlainRequestsGetTheSameResponses(t *testing.T) {
	testkit.Long(t)
	const client = "192.0.2.1"
	responses := func(t *testing.T, l stint.Limit, o Options, nested bool) (all []string) {
		node := alone(t)
		o.Rules = []Rule{{Limit: l}}
		h, _ := stand(t, node, o)
		if nested {
			h = Must(node, PerClient(stint.PerHour(50).WithName("outer")))(h)
		}
		for _, change := range []func() error{
			func() error { return nil },
			func() error { return node.SetOverride(t.Context(), client, l, stint.Unlimited(), time.Time{}) },
			func() error { return node.RemoveOverride(t.Context(), client, l) },
			func() error {
				return node.SetLimit(stint.PerMinute(2).WithName(l.Name).WithAlgorithm(stint.LeakyBucket))
			},
			func() error { return node.SetLimit(stint.Concurrent(1).WithName(l.Name)) },
			func() error { return node.SetLimit(l) },
			func() error { return node.SetOverride(t.Context(), client, l, l, time.Time{}) },
			func() error { return node.SetLimit(stint.Unlimited().WithName(l.Name)) },
			func() error { return node.SetLimit(stint.PerHour(50).WithName(l.Name).WithMode(l.Mode)) },
		} {
			if err := change(); err != nil {
				t.Fatal(err)
			}
			for range 4 {
				start := time.Now()
				resp := get(h)
				all = append(all, fmt.Sprint(resp.StatusCode, resp.Header, time.Since(start), node.Stats().Limits[0].Denied))
			}
			time.Sleep(48*time.Hour - time.Since(time.Now().Truncate(24*time.Hour)))
		}
		return all
	}
	formats := []Headers{{}, {Dialects: []Dialect{NoHeaders}}}
	for _, d := range allDialects {
		var reset Reset
		if d == XRateLimit {
			reset = ResetDelta
		}
		if d != Draft11 && d != NoHeaders {
			formats = append(formats, Headers{Dialects: []Dialect{d}, Reset: reset}, Headers{Dialects: []Dialect{Draft11, d}, Reset: reset})
		}
	}
	for _, text := range []string{
		"1/h", "3/min burst=2 ban=1m", "3/1500ms algorithm=sliding-log", "3/day calendar=day", "3/h mode=owner", "unlimited", "blocked",
	} {
		for _, headers := range formats {
			for _, nested := range []bool{false, true} {
				testkit.Bubble(t, func(t *testing.T) {
					l := limit(t, "api", text)
					plain := responses(t, l, Options{Headers: headers}, nested)
					general := responses(t, l, Options{Headers: headers, Observe: func(*http.Request, *Verdict) {}}, nested)
					for i := range plain {
						if plain[i] != general[i] {
							t.Fatalf("%s, nested %v, request %d:\n got %s\nwant %s", text, nested, i, plain[i], general[i])
						}
					}
				})
			}
		}
	}
}

func TestRuleThatWaitsOrHoldsIsNotPlain(t *testing.T) {
	for l, want := range map[stint.Limit]bool{
		stint.PerHour(5):    true,
		stint.Concurrent(5): false,
		stint.PerHour(5).WithAlgorithm(stint.LeakyBucket): false,
	} {
		withSite(t, func(s *site) {
			if got := checkerWith(s, Options{Rules: []Rule{{Limit: l}}}).m.rules[0].plain; got != want {
				s.Errorf("%v: plain is %v, want %v", l, got, want)
			}
		})
	}
}

func TestUnlimitedRuleSendsNoHeaders(t *testing.T) {
	h, _ := stand(t, alone(t), Options{Rules: []Rule{{Limit: stint.Unlimited()}}})
	if got := get(h).Header; len(got) != 0 {
		t.Errorf("got the headers %v, want none", got)
	}
}

// The key's override has the rate that the rule was created with.
func TestHeadersShowAnOverrideAfterSetLimit(t *testing.T) {
	withSite(t, func(s *site) {
		l := limit(t, "api", "3/h")
		h, _ := stand(s.T, s.node, Options{Headers: Headers{Dialects: []Dialect{Draft06}}, Rules: []Rule{{Limit: l}}})
		if err := errors.Join(s.node.SetOverride(s.Context(), "192.0.2.1", l, l, time.Time{}), s.node.SetLimit(limit(t, "api", "50/h"))); err != nil {
			s.Fatal(err)
		}
		if got := get(h).Header.Get("RateLimit-Limit"); got != "3" {
			s.Errorf("RateLimit-Limit is %q, want 3", got)
		}
	})
}

func TestObserveSeesAnAllowedRequest(t *testing.T) {
	calls := 0
	h, _ := stand(t, alone(t), Options{Observe: func(*http.Request, *Verdict) { calls++ }, Rules: []Rule{{Limit: stint.PerHour(5)}}})
	if get(h); calls != 1 {
		t.Errorf("Observe was called %d times, want 1", calls)
	}
}
