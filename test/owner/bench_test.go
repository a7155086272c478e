package owner_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// BenchmarkLocalDecisions reports the cost of decisions that need no request, as multiples of a
// shared take. It compares the fastest of interleaved rounds.
func BenchmarkLocalDecisions(b *testing.B) {
	rig := nodetest.Rig{Net: memnet.New(1)}
	var node *stint.Node
	for i := range 2 {
		var err error
		if node, err = stint.Open(rig.Config(i)); err != nil {
			b.Fatal(err)
		}
		defer node.Close(nodetest.Canceled())
	}
	if err := node.Ready(b.Context()); err != nil {
		b.Fatal(err)
	}
	const replication = 300 * time.Millisecond
	time.Sleep(replication)
	ample, exhausted := stint.PerHour(1e12), node.Limiter(login)
	var own, other string
	for i := 0; own == "" || other == ""; i++ {
		key, before := fmt.Sprintf("user:%05d", i), node.Stats().Owner.Forwarded
		if exhausted.AllowN(key, login.Events); node.Stats().Owner.Forwarded == before {
			own = key
		} else {
			other = key
		}
	}
	time.Sleep(replication)
	cases := []struct {
		name    string
		limiter *stint.Limiter
		key     string
		best    time.Duration
	}{
		{"shared", node.Limiter(ample), own, math.MaxInt64},
		{"owner-take", node.Limiter(ample.WithMode(stint.Owner)), own, math.MaxInt64},
		{"owner-denial", exhausted, own, math.MaxInt64},
		{"replica-denial", exhausted, other, math.MaxInt64},
	}
	for b.Loop() {
		for i := range cases {
			c, start := &cases[i], time.Now()
			for range 1000 {
				c.limiter.Allow(c.key)
			}
			c.best = min(c.best, time.Since(start))
		}
	}
	for _, c := range cases[1:] {
		b.ReportMetric(float64(c.best)/float64(cases[0].best), c.name+"/shared")
	}
}
