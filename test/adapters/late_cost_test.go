package adapters

import (
	"context"
	"net/http"
	"testing"

	"github.com/stint-go/stint/httplimit"
)

func TestCostCountsAfterTheHandlerHasReturned(t *testing.T) {
	onEveryStack(t, func(r *rig) {
		contexts := make(chan context.Context, 2)
		r.handle = func(c call) {
			contexts <- c.ctx
			c.respond(http.StatusOK, "ok")
		}
		r.start(only(httplimit.Rule{Limit: hourly(50), Outcome: httplimit.ReportedCost()}))
		r.expect(http.StatusOK, "/items/1")
		r.expect(http.StatusOK, "/items/2") // it may reuse the framework's context
		r.settled(hourly(50), 48)

		httplimit.SetCost(<-contexts, 15)
		r.settled(hourly(50), 34)
		httplimit.SetCost(<-contexts, 0)
		r.settled(hourly(50), 35)
	})
}
