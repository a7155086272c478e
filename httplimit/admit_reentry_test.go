package httplimit

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
)

// A reroutedRequest passes through a framework's middleware several times, as under Gin's HandleContext.
type reroutedRequest struct {
	w *httptest.ResponseRecorder
	r *http.Request
}

func newReroutedRequest() *reroutedRequest {
	return &reroutedRequest{w: httptest.NewRecorder(), r: request()}
}

// attach gives the request a new pass, which has not begun.
func (x *reroutedRequest) attach() { x.r = Framework[*reroutedRequest]{}.Attach(x.r, x) }

// pass runs an adapter's middleware up to its handler.
func (x *reroutedRequest) pass(c *Checker) (a *Admission, ok bool) {
	x.attach()
	a = c.BeginHTTP(x.w, x.r)
	ok = a.Wait()
	x.r = a.Request(x.r)
	return a, ok
}

func TestSecondPassCountsAnotherCostUnlessItIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		outcome *Outcome
		want    int64
	}{
		"no outcome":      {nil, 1 + 2},
		"a status":        {CountStatus(200), 1 + 2},
		"a reported cost": {ReportedCost(), 1},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				l, cost := limit(t, "api", "9/h"), int64(0)
				c := checkerWith(s, Options{Rules: []Rule{{Limit: l, Outcome: tt.outcome, Cost: func(*http.Request) int64 { return cost }}}})
				x := newReroutedRequest()
				for cost = 1; cost <= 2; cost++ {
					a, _ := x.pass(c)
					defer a.Finish(http.StatusOK)
				}
				expectUsed(s.T, s.node, l, tt.want)
			})
		})
	}
}

// Each call is the program's own, even if the request has a framework's context.
func TestOnlyAdaptersRecognizeASecondPass(t *testing.T) {
	withSite(t, func(s *site) {
		l := limit(t, "api", "9/h")
		options := Options{Rules: []Rule{{Limit: l}}}
		h, _ := stand(s.T, s.node, options)
		c := checkerWith(s, options)
		x := newReroutedRequest()
		for range 2 {
			x.attach()
			h.ServeHTTP(x.w, x.r)
		}
		expectUsed(s.T, s.node, l, 2)
		for range 2 {
			x.attach()
			c.Admit(x.w, x.r, "")
		}
		expectUsed(s.T, s.node, l, 4)
	})
}

// Wrapped middleware begins no pass.
func TestPassAfterOneThatNeverBegan(t *testing.T) {
	withSite(t, func(s *site) {
		l := limit(t, "api", "9/h")
		x := newReroutedRequest()
		x.attach()
		x.pass(checkerWith(s, Options{Rules: []Rule{{Limit: l}}}))
		expectUsed(s.T, s.node, l, 1)
	})
}

func TestDeniedRequestIsDeniedInEveryPass(t *testing.T) {
	withSite(t, func(s *site) {
		c := checkerWith(s, Options{Rules: []Rule{{Limit: stint.Blocked()}}})
		x := newReroutedRequest()
		for i := range 2 {
			if _, ok := x.pass(c); ok {
				s.Errorf("pass %d was allowed", i+1)
			}
		}
	})
}

func TestWaitingSuspensionDeniesASecondPass(t *testing.T) {
	withSite(t, func(s *site) {
		var plan stint.Limit
		c := checkerWith(s, Options{Rules: []Rule{{
			Limit: limit(t, "api", "9/h"), Rate: func(*http.Request) (stint.Limit, bool) { return plan, true },
		}}})
		for _, events := range []int64{600, 300, 600} { // after that, the suspension's override has to wait
			plan = stint.PerHour(events)
			beginOverHTTP(s.Context(), c)
		}
		x := newReroutedRequest()
		x.pass(c)
		plan = stint.Blocked()
		if a, ok := x.pass(c); ok || a.Verdict().Refused() == nil {
			s.Errorf("allowed is %v with the verdict %+v, want a denial by the limit", ok, a.Verdict())
		}
	})
}

// Gin clears its keys between passes, so the adapter needs an admission to store the verdict again.
func TestSecondPassResumesBehindOtherMiddleware(t *testing.T) {
	withSite(t, func(s *site) {
		other := checkerWith(s, Options{Rules: []Rule{{Limit: limit(t, "other", "9/h")}}})
		c := checkerWith(s, Options{Verdicts: true, Rules: []Rule{{Limit: limit(t, "api", "9/h")}}})
		x := newReroutedRequest()
		x.pass(other)
		x.pass(c)
		if a, _ := x.pass(c); a == nil {
			s.Error("the second pass has no admission")
		}
	})
}
