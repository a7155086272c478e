package httplimit

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
)

func TestCostOfZeroAppliesOnlyUnderAReportedCost(t *testing.T) {
	for name, tt := range map[string]struct {
		rule    Rule
		applies bool
	}{
		"no outcome":                 {Rule{Limit: stint.PerHour(5)}, false},
		"a status":                   {Rule{Limit: stint.PerHour(5), Outcome: CountStatus(200)}, false},
		"a reported cost":            {Rule{Limit: stint.PerHour(5), Outcome: ReportedCost()}, true},
		"slots with a reported cost": {Rule{Limit: stint.Concurrent(5), Outcome: ReportedCost()}, false},
	} {
		withSite(t, func(s *site) {
			tt.rule.Cost = func(*http.Request) int64 { return 0 }
			h, handler := stand(s.T, s.node, Options{Verdicts: true, Rules: []Rule{tt.rule}})
			if get(h); (handler.last != nil) != tt.applies {
				s.Errorf("%s: got the verdict %+v, want one: %v", name, handler.last, tt.applies)
			}
		})
	}
}

// One caller's plan must not become the rate of a key that callers share.
func TestRateIsCalledOnlyForARequestWithAKey(t *testing.T) {
	for _, tt := range []struct {
		key         string
		found, want bool
	}{
		{key: "ann", found: true, want: true},
		{key: "", found: true},
		{key: "anonymous", found: false},
	} {
		withSite(t, func(s *site) {
			called := false
			h, _ := stand(s.T, s.node, Options{Rules: []Rule{{
				Limit: limit(t, "api", "5/h"),
				Key:   KeyFunc(false, func(*http.Request) (string, bool) { return tt.key, tt.found }),
				Rate: func(*http.Request) (stint.Limit, bool) {
					called = true
					return stint.PerHour(100), true
				},
			}}})
			if get(h); called != tt.want {
				s.Errorf("key %q, found %v: called is %v, want %v", tt.key, tt.found, called, tt.want)
			}
		})
	}
}

// A handler that calls Admit does its work, whatever the request claims to be.
func TestAdmitGivesAPreflightNoBudgetOfItsOwn(t *testing.T) {
	withSite(t, func(s *site) {
		c := checkerWith(s, Options{Rules: []Rule{{Limit: stint.PerHour(1), Key: Argument()}}})
		c.Admit(httptest.NewRecorder(), request(), "")
		r := httptest.NewRequest("OPTIONS", "/", nil)
		r.Header.Set("Origin", "https://a.example")
		r.Header.Set(requestMethodField, "PUT")
		if _, ok := c.Admit(httptest.NewRecorder(), r, ""); ok {
			s.Error("the preflight was allowed, although the empty key's budget is spent")
		}
	})
}

// A header may be optional, whereas a value is missing if authentication runs too late.
func TestCredentialsAreAMistakeOnlyAfterAComputedKey(t *testing.T) {
	for want, first := range map[string]Key{"carry credentials": Value(userKey{}), "": Header("X-Shop")} {
		withSite(t, func(s *site) {
			h, _ := stand(s.T, s.node, Options{Rules: []Rule{{Limit: stint.PerHour(1000), Key: first.Or(Key{})}}})
			for i := range 2 * unidentifiedRequests {
				send(h, "203.0.113.1:1", nil, "Authorization", fmt.Sprint("Bearer ", i%20))
			}
			s.expect(want)
		})
	}
}

func TestMissingKeyDoesNotShowThatRulesCountDifferentNames(t *testing.T) {
	for team, want := range map[string]bool{"acme": true, "ann": false, "": false} {
		withSite(t, func(s *site) {
			h, _ := stand(s.T, s.node, Options{Rules: []Rule{
				{Limit: limit(t, "user", "5/h"), Key: Value(userKey{})},
				{Limit: limit(t, "team", "5/h"), Key: ValueFunc(func(*http.Request) any { return team })},
			}})
			send(h, "192.0.2.1:1", "ann")
			if got := inside.Of(s.node).KeyForms.Differing(); (len(got) > 0) != want {
				s.Errorf("team %q: the differing limits are %v, want some: %v", team, got, want)
			}
		})
	}
}

func TestLimitsOnBothSidesOfStripPrefixCountOnce(t *testing.T) {
	withSite(t, func(s *site) {
		limits := []stint.Limit{limit(t, "first", "9/h"), limit(t, "second", "9/h")}
		first := Must(s.node, Options{Rules: []Rule{{Limit: limits[0], Routes: []string{"/items/7"}}}})
		second := Must(s.node, Options{Rules: []Rule{{Limit: limits[1], Routes: []string{"/items/7"}}}})
		h := first(second(http.StripPrefix("/items", first(second(http.NotFoundHandler())))))
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/items/7", nil))
		for _, l := range limits {
			expectUsed(s.T, s.node, l, 1)
		}
	})
}
