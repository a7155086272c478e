package metrics_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/metrics"
)

func TestOwner(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, login := r.Cluster(2), stint.PerHour(2).WithName("login").WithMode(stint.Owner)
		caller, owner := nodes[0], nodes[1]
		caller.Limiter(login)
		owner.Limiter(login)
		r.Sync()
		start := time.Now()
		caller.Allow("ann", login)
		owner.Allow("ann", login)
		forwarding := time.Since(start)
		if caller.Stats().Owner.Forwarded == 0 {
			caller, owner = owner, caller
		}
		r.Sync()
		nodetest.CountAllowed(caller, "ann", login, 3)
		r.Net.Split(nodetest.IP(0))
		caller.AllowN("ann", login.WithName("reset"), 2)

		for node, lines := range map[*stint.Node][]string{
			owner: {
				`stint_owner_served_total 1`,
				`stint_forwarded_events_total{limit="login"} 1`,
				`stint_takes_total{limit="login",result="allowed",source="owner"} 2`,
				`stint_takes_total{limit="login",result="allowed",source="fallback"} 0`,
				`stint_owner_fallback_events_total{choice="peers"} 0`,
			},
			caller: {
				`stint_takes_total{limit="login",result="allowed",source="owner"} 0`,
				`stint_takes_total{limit="login",result="denied",source="owner"} 3`,
				`stint_takes_total{limit="reset",result="allowed",source="fallback"} 2`,
				`stint_owner_forwarded_total 2`,
				`stint_owner_errors_total 1`,
				`stint_owner_local_denied_events_total 3`,
				`stint_owner_fallback_events_total{choice="peers"} 2`,
				fmt.Sprint(`stint_owner_duration_seconds_sum `, forwarding.Seconds()),
				`stint_owner_duration_seconds_count 1`,
			},
		} {
			w := httptest.NewRecorder()
			metrics.Handler(node, nil).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			for _, line := range lines {
				if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
					r.Errorf("%s is missing; stats are %+v", line, node.Stats().Owner)
				}
			}
		}
	})
}
