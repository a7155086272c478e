package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A change applies to a key when it is made, not when the key is next used.
func TestLimitChangeReachesIdleKeys(t *testing.T) {
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		periods []time.Duration
		pause   time.Duration // before each change
		want    int64
	}{
		"longer":           {[]time.Duration{time.Minute, day}, 0, 0},
		"shorter":          {[]time.Duration{day, time.Second}, 0, 10},
		"shorter and back": {[]time.Duration{day, time.Second, day}, 3 * time.Second, 10},
		"already expired":  {[]time.Duration{time.Second, day}, 3 * time.Second, 10},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
				node := r.Standalone()
				l = stint.Limit{Name: "api", Events: 10, Per: tt.periods[0], Algorithm: l.Algorithm}
				nodetest.CountAllowed(node, "ann", l, 10)
				for _, l.Per = range tt.periods[1:] {
					time.Sleep(tt.pause)
					if err := node.SetLimit(l); err != nil {
						r.Fatal(err)
					}
				}
				time.Sleep(3 * time.Minute)
				r.CheckRemaining(tt.want, "ann", l, node)
			})
		})
	}
}
