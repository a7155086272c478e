package httplimit

import (
	"net/http"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// The rules are mounted as the godoc of Outcome advises, around a handler that outlasts its timeout.
func TestRulesAroundTimeoutHandler(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := alone(t)
		successes, tokens, slots := stint.PerDay(10).WithName("successes"), stint.PerDay(10_000).WithName("tokens"), stint.Concurrent(1).WithName("slots")
		user := Header("X-User")
		byStatus := Must(node, Options{Rules: []Rule{{Limit: successes, Key: user, Outcome: CountStatus(http.StatusOK)}}})
		byWork := Must(node, Options{Verdicts: true, Rules: []Rule{{Limit: tokens, Key: user, Outcome: ReportedCost()}, {Limit: slots, Key: user}}})
		keys := make(chan string, 1)
		slow := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			keys <- From(r.Context()).Rulings[0].Key
			time.Sleep(2 * time.Second)
			SetCost(r.Context(), 5000)
		})
		h := byStatus(http.TimeoutHandler(byWork(slow), time.Second, "timeout"))

		if got := get(h, "X-User", "ann").StatusCode; got != http.StatusServiceUnavailable {
			t.Fatalf("got %d, want a timeout", got)
		}
		key := <-keys
		if got := get(h, "X-User", "ann").StatusCode; got != http.StatusTooManyRequests {
			t.Errorf("got %d while the first handler still has the slot", got)
		}
		time.Sleep(2 * time.Second)
		for l, want := range map[stint.Limit]int64{successes: 10, tokens: 5000, slots: 1} {
			if got := node.PeekN(key, l, 0).Remaining; got != want {
				t.Errorf("%s: %d remaining, want %d", l.Name, got, want)
			}
		}
	})
}
