package owner_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestCloseAwaitsHandoverOnlyWithOwnerLimits(t *testing.T) {
	for name, definers := range map[string][2]int{"nobody": {0, 0}, "leaver": {0, 1}, "peer": {1, 2}} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes := r.Cluster(3)
			define(r, nodes[definers[0]:definers[1]], login)
			time.Sleep(2 * time.Second)
			r.Net.Split(nodetest.IP(2))
			ctx, cancel := context.WithTimeout(r.Context(), 100*time.Millisecond) // before the peer is declared dead
			defer cancel()
			err := nodes[0].Close(ctx)
			if waited := strings.Contains(fmt.Sprint(err), "not acknowledged"); waited != (name != "nobody") {
				r.Errorf("owner limit defined by %s: Close returned %v", name, err)
			}
			r.Net.Heal()
		})
	}
}
