package adapters

import (
	"net/http"
	"testing"

	"github.com/stint-go/stint/httplimit"
)

func TestCloseSettlesStream(t *testing.T) {
	onEveryStack(t, func(r *rig) {
		reported, proceed := make(chan struct{}), make(chan struct{})
		r.handle = func(c call) {
			c.stream(func(send func(string)) {
				httplimit.SetCost(c.ctx, 10)
				close(reported)
				send("first\n")
				<-proceed
				httplimit.SetCost(c.ctx, 15)
			})
		}
		r.start(only(httplimit.Rule{Limit: hourly(100), Outcome: httplimit.ReportedCost(), Cost: func(*http.Request) int64 { return 80 }}))
		resp := r.open(item, "")
		<-reported
		r.node.Stop()
		if got := r.node.Peek(proxyIP, hourly(100)).Remaining; got != 90 {
			r.Errorf("%d remaining after Stop, want 90", got)
		}
		close(proceed)
		r.read(resp)
		r.settled(hourly(100), 85)
	})
}
