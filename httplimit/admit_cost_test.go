package httplimit

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

func expectUsed(t *testing.T, node *stint.Node, l stint.Limit, want int64) {
	t.Helper()
	if u, err := node.Usage(t.Context(), "192.0.2.1", l); err != nil || u.Used != want {
		t.Errorf("%v: got %d used, %v, want %d", l, u.Used, err, want)
	}
}

// admitted returns a running request and its handler's context.
func admitted(t *testing.T, taker stint.Taker, rules ...Rule) (*Admission, context.Context) {
	c, err := NewChecker(taker, Options{Rules: rules})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest("GET", "/", nil)
	a, ok := c.Admit(httptest.NewRecorder(), r, "")
	if !ok {
		t.Fatal("the request was denied")
	}
	return a, a.Context(r.Context())
}

func TestOutcomeSetCostSelectsRules(t *testing.T) {
	node, money, status := alone(t), ReportedCost(), CountStatus(http.StatusOK)
	rules := []Rule{
		{Limit: limit(t, "own", "100/day"), Outcome: money},
		{Limit: limit(t, "derived", "100/day"), Outcome: money.WithoutHold()},
		{Limit: limit(t, "other", "100/day"), Outcome: ReportedCost()},
		{Limit: limit(t, "status", "100/day"), Outcome: status},
		{Limit: limit(t, "plain", "100/day")},
	}
	a, ctx := admitted(t, node, rules...)
	money.SetCost(ctx, 7)
	money.SetCost(ctx, -1)
	money.SetCost(t.Context(), 9)
	status.SetCost(ctx, 9)
	SetCost(ctx, 3)
	a.Finish(http.StatusOK)
	for i, want := range []int64{7, 7, 3, 1, 1} {
		expectUsed(t, node, rules[i].Limit, want)
	}
}

// A checkpoint at 0:10 charges 600. Later, another request uses 200, and then the stream ends at no cost.
func TestLowerCostRefundsOnlyWhatStillCounts(t *testing.T) {
	for _, tt := range []struct {
		algorithm string
		before    int64 // used at 0:00
		ends      time.Duration
		want      int64
	}{
		{"token-bucket", 0, 40 * time.Second, 200},
		{"token-bucket", 500, 40 * time.Second, 300}, // the refill went to the older usage
		{"token-bucket", 0, 90 * time.Second, 200},
		{"fixed-window", 0, 40 * time.Second, 200},
		{"fixed-window", 0, 59500 * time.Millisecond, 800}, // too late to be sure of this window
		{"fixed-window", 0, 90 * time.Second, 200},
		{"sliding-window", 0, 40 * time.Second, 200},
		{"sliding-window", 0, 90 * time.Second, 500}, // with half of the previous window
		{"sliding-log", 0, 40 * time.Second, 200},
		{"sliding-log", 0, 90 * time.Second, 200},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			node, l := alone(t), limit(t, "cost", "600/min algorithm="+tt.algorithm)
			node.Charge(t.Context(), "192.0.2.1", l, tt.before)
			a, _ := admitted(t, node, Rule{Limit: l, Outcome: ReportedCost().WithoutHold()})
			a.SetCost(600)
			time.Sleep(tt.ends)
			node.Charge(t.Context(), "192.0.2.1", l, 200)
			a.SetCost(0)
			a.Finish(http.StatusOK)
			expectUsed(t, node, l, tt.want)
		})
	}
}

func TestShortRequestIsCountedOnlyAtItsEnd(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node, l := alone(t), limit(t, "cost", "100/day")
		a, _ := admitted(t, node, Rule{Limit: l, Outcome: ReportedCost()})
		a.SetCost(50)
		time.Sleep(9 * time.Second)
		expectUsed(t, node, l, 1)
		a.Finish(http.StatusOK)
		time.Sleep(time.Minute)
		expectUsed(t, node, l, 50)
		a.SetCost(70)
		expectUsed(t, node, l, 70)
	})
}

// hiddenNode hides its node, as a daemon's client does. While failing is set, charges get a policy's decision.
type hiddenNode struct {
	stint.Taker
	holder
	refunder
	failing bool
}

func (n hiddenNode) Charge(ctx context.Context, key string, l stint.Limit, events int64) (stint.Decision, error) {
	d, err := n.holder.Charge(ctx, key, l, events)
	if n.failing {
		d.ResetAfter = time.Second
	}
	return d, err
}

func TestEstimateLastsForHours(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		own, remote := alone(t), alone(t)
		for node, taker := range map[*stint.Node]stint.Taker{own: own, remote: hiddenNode{remote, remote, remote, false}} {
			l := limit(t, "cost", "1/day calendar=day ban=1h")
			a, _ := admitted(t, taker, Rule{Limit: l, Outcome: ReportedCost()})
			for range 8 {
				time.Sleep(601 * time.Second)
				expectUsed(t, node, l, 1)
			}
			node.Charge(t.Context(), "192.0.2.1", l, 5) // so that an ordinary hold is denied
			time.Sleep(10 * time.Minute)
			a.Finish(http.StatusOK)
			expectUsed(t, node, l, 6)
			if node.Banned("192.0.2.1", l) {
				t.Error("a renewal has banned the key")
			}
		}
	})
}

func TestChargeDuringOutageIsRefunded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node, l := alone(t), limit(t, "cost", "100/day calendar=day")
		a, _ := admitted(t, hiddenNode{node, node, node, true}, Rule{Limit: l, Outcome: ReportedCost()})
		a.SetCost(60)
		time.Sleep(time.Minute)
		a.SetCost(15)
		a.Finish(http.StatusOK)
		expectUsed(t, node, l, 15)
	})
}
