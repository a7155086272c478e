package plans_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/statuspage"
	"github.com/stint-go/stint/stinttest"
)

// A daily plan under a monthly limit has a second kind of wait, which lasts for the day of its renewal. On later days,
// a dispute has the usual one.
func TestLookupReportsADisputeAfterTheDayOfARenewal(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := stinttest.Node(t)
		page, err := statuspage.Handler(node, statuspage.Options{CanLookUp: func(*http.Request) bool { return true }})
		if err != nil {
			t.Fatal(err)
		}
		quota := node.Limiter(stint.Limit{Name: "quota", Events: 500, Calendar: stint.CalendarMonth, Ban: time.Hour})
		daily := func(n int64) *stint.Limiter {
			return quota.WithPlan(stint.Limit{Events: n, Calendar: stint.CalendarDay})
		}
		daily(200).Allow("acme")
		time.Sleep(25 * time.Hour)
		daily(200).AllowN("acme", 150)
		daily(100).Allow("acme") // it could start a ban, so it waits

		until := time.Now().Add(testkit.LowerInterval).Round(time.Second).UTC().Format(time.RFC3339)
		if body := get(page, "/v1/lookup?key=acme").Body.String(); !strings.Contains(body, "waits until "+until) {
			t.Errorf("want a wait until %s in %s", until, body)
		}
	})
}
