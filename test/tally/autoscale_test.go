package tally_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// TestAutoscaling grows a cluster, from 10 nodes to 60 in the sweep, and shrinks it again. Every count
// must stay exact.
//
// All new pods start at once, and all surplus pods stop at once. Half of the first pods remain, so
// the totals are checked both on pods that saw every update and on pods that copied the state.
func TestAutoscaling(t *testing.T) {
	testkit.Long(t)
	base, peak := testkit.Size(4, 10, 10), testkit.Size(12, 60, 60)
	run(t, func(s *service) {
		s.interval = 40 * time.Millisecond
		s.launch(base)
		s.start(peak-base, time.Second)
		time.Sleep(3 * time.Second)
		for _, p := range s.pods {
			if got := p.Stats().Nodes; got != peak {
				s.Errorf("%s sees %d nodes, want %d", p.Name(), got, peak)
			}
		}
		s.stop(s.pods[base/2 : peak-base/2]...)
		s.check(time.Minute)
	})
}
