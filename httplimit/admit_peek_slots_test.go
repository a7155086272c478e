package httplimit

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// A daemonLikePeeker peeks as a daemon's client does, which also works for a concurrency limit.
type daemonLikePeeker struct{ *stint.Node }

func (p daemonLikePeeker) PeekN(_ context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	return p.Node.PeekN(key, l, n), nil
}

// A spent budget denies the request before it asks for its slot, which is occupied.
func TestDenialBlamesSlotsUnlessAWaitCouldHelp(t *testing.T) {
	budget, slots := limit(t, "budget", "1/h"), stint.Concurrent(1).WithName("slots")
	for name, tt := range map[string]struct {
		wrapped  bool
		slotWait time.Duration
		cost     int64
		ban      time.Duration
		blamed   bool
		retry    time.Duration
	}{
		"it would have waited":    {wrapped: true, slotWait: time.Second, cost: 1, retry: time.Hour},
		"no request waits":        {wrapped: true, cost: 1, blamed: true, retry: time.Hour},
		"banned behind a wrapper": {wrapped: true, slotWait: time.Second, cost: 1, ban: 5 * time.Hour, blamed: true, retry: 5 * time.Hour},
		"the cost can never fit":  {wrapped: true, slotWait: time.Second, cost: 2, blamed: true, retry: stint.Never},
		"only occupied on a node": {cost: 1, retry: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				var taker stint.Taker = s.node
				if tt.wrapped {
					taker = daemonLikePeeker{s.node}
				}
				c := checkerOver(s.T, taker, Options{SlotWait: tt.slotWait, Rules: []Rule{
					{Limit: budget, Outcome: CountStatus(401)},
					{Limit: slots, Cost: func(*http.Request) int64 { return tt.cost }},
				}})
				s.node.Take(s.Context(), "192.0.2.1", budget, 1)
				s.node.Hold(s.Context(), "192.0.2.1", slots, 1, time.Minute)
				if tt.ban > 0 {
					s.node.Ban(s.Context(), "192.0.2.1", slots, tt.ban)
				}
				want := []string{"budget"}
				if tt.blamed {
					want = append(want, "slots")
				}
				v := beginOverHTTP(s.Context(), c).Verdict()
				if got := violated(nil, v); !slices.Equal(got, want) || v.Refused().RetryAfter != tt.retry {
					s.Errorf("the denial blames %v for %v, want %v for %v", got, v.Refused().RetryAfter, want, tt.retry)
				}
			})
		})
	}
}

func TestSlotWaitExcusesNoRate(t *testing.T) {
	withSite(t, func(s *site) {
		h, _ := stand(s.T, s.node, Options{SlotWait: time.Second, Rules: []Rule{
			{Limit: limit(t, "budget", "1/min"), Outcome: CountStatus(200)},
			{Limit: limit(t, "rate", "1/h")},
		}})
		get(h)
		if wait, _ := RetryAfter(get(h)); wait != time.Hour {
			s.Errorf("Retry-After is %v, want 1h", wait)
		}
	})
}
