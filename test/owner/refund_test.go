package owner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// No time passes for replication, so each step is right only if it runs at the key's owner.
func TestAutoRefundsAndChargesApplyAtOnce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, limit, ctx := r.Cluster(3), stint.PerDay(10), r.Context()
		define(r, nodes, limit)
		l, key := nodes[0].Limiter(limit), ownedKeys(r, nodes[1], 1)[0]
		take := func(after string, n int64, want bool) {
			if d, err := l.Take(ctx, key, n); err != nil || d.OK != want {
				r.Errorf("Take of %d after %s: %+v, %v", n, after, d, err)
			}
		}

		take("nothing", 10, true)
		if n, err := l.Return(ctx, key, 4); err != nil || n != 4 {
			r.Errorf("Return: %d, %v", n, err)
		}
		take("Return", 4, true)
		if n, err := l.Reset(ctx, key); err != nil || n != 10 {
			r.Errorf("Reset: %d, %v", n, err)
		}
		take("Reset", 5, true)
		if _, err := l.Charge(ctx, key, 5); err != nil {
			r.Error(err)
		}
		take("Charge", 1, false)
	})
}

// The caller sees the same silence whether the request or the response is late, so it must not refund by itself.
func TestUnansweredReturnNeverRefundsTwice(t *testing.T) {
	for _, c := range []struct {
		from, to  int // the link that is too slow
		remaining int64
	}{
		{from: 0, to: 1, remaining: 60},
		{from: 1, to: 0, remaining: 67},
	} {
		t.Run(fmt.Sprint(c.from, " to ", c.to), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, limit := r.Cluster(3), stint.PerDay(100)
				define(r, nodes, limit)
				l, key := nodes[0].Limiter(limit), ownedKeys(r, nodes[1], 1)[0]
				if d, err := l.Take(r.Context(), key, 40); err != nil || !d.OK {
					r.Fatalf("Take: %+v, %v", d, err)
				}
				r.Sync()

				from, to := nodetest.IP(c.from), nodetest.IP(c.to)
				r.Net.SetFaultsBetween(from, to, memnet.Faults{Delay: time.Second})
				if n, err := l.Return(r.Context(), key, 7); err == nil {
					r.Errorf("Return refunded %d, want an error", n)
				}
				r.Net.SetFaultsBetween(from, to, memnet.Faults{})
				r.AwaitCluster(nodes...)
				time.Sleep(5 * time.Second)
				r.CheckRemaining(c.remaining, key, limit, nodes...)
			})
		})
	}
}
