package manual_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// The table under "Existing usage" in docs/reference/quotas.md.
func TestExistingUsage(t *testing.T) {
	for _, row := range testkit.Table(t, "../../docs/reference/quotas.md", "| Used | Change | Left |")[1:] {
		used, change, left := row[0], row[1], row[2]
		limitIn := func(cell string) stint.Limit {
			limit, err := stint.ParseLimit(strings.Split(cell, "`")[1])
			must(t, err)
			return limit
		}
		withNode(t, func(node *stint.Node) {
			l := node.Limiter(limitIn(used).WithName("api"))
			l.AllowN("acme", int64(testkit.Figure(t, used)))
			must(t, l.SetOverride(t.Context(), "acme", limitIn(change), time.Time{}))
			if _, then, ok := strings.Cut(change, ", "); ok {
				if strings.HasSuffix(then, "after a minute") {
					time.Sleep(time.Minute)
				} else {
					for range int(testkit.Figure(t, then)) {
						l.Allow("acme")
					}
				}
				must(t, l.RemoveOverride(t.Context(), "acme"))
			}
			got, want := l.Peek("acme"), testkit.Figure(t, left)
			if strings.HasPrefix(left, "None") {
				if wait := got.RetryAfter.Round(time.Second); got.OK || wait.Minutes() != want {
					t.Errorf("%q: got %+v", row, got)
				}
			} else if got.Remaining != int64(want) {
				t.Errorf("%q: %d are left", row, got.Remaining)
			}
		})
	}
}
