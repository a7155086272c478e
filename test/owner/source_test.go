package owner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// bySource returns the events that all nodes have allowed and denied under the named limit.
func bySource(nodes []*stint.Node, name string, source stint.Source) (events [2]int64) {
	for _, n := range nodes {
		for _, l := range n.Stats().Limits {
			if allowed, denied := l.BySource(source); l.Name == name {
				events[0] += allowed
				events[1] += denied
			}
		}
	}
	return events
}

func TestStatsFollowTheKeysPlan(t *testing.T) {
	small, large := stint.PerDay(5), stint.PerDay(500)
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		for i, c := range []struct {
			limit, plan stint.Limit
			planned     string
		}{{large, small, "small"}, {small, large, "large"}} {
			limit := c.limit.WithName(fmt.Sprint("l", i))
			if err := nodes[0].Limiter(limit).SetOverride(r.Context(), c.planned, c.plan, time.Time{}); err != nil {
				r.Fatal(err)
			}
			r.Sync()

			for key, source := range map[string]stint.Source{"small": stint.SourceOwner, "large": stint.SourceShared} {
				for _, n := range nodes {
					if d := n.Peek(key, limit); d.Source != source {
						r.Errorf("%s: a peek of %s has source %s, want %s", limit, key, d.Source, source)
					}
					n.Allow(key, limit)
					n.AllowN(key, limit, 1000)
				}
				take := stint.Take{Limit: limit, Key: key}
				_, _ = nodes[1].TakeAll(r.Context(), []stint.Take{take, take}, make([]stint.Decision, 2))
				_, _ = nodes[2].Charge(r.Context(), key, limit, 10)
				_, _ = nodes[0].Hold(r.Context(), key, limit, 1000, time.Minute)
			}

			// The counts also stay with their source when the limit's own rate crosses the line.
			for _, rate := range []stint.Limit{c.limit, c.plan} {
				for _, n := range nodes {
					n.Limiter(rate.WithName(limit.Name))
				}
				for _, source := range []stint.Source{stint.SourceOwner, stint.SourceShared} {
					if got, want := bySource(nodes, limit.Name, source), [2]int64{15, 4000}; got != want {
						r.Errorf("%s at %s: source %s allowed and denied %v, want %v", limit, rate, source, got, want)
					}
				}
			}
		}
	})
}
