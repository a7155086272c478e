package metrics

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
)

// states lists the values of stint.Member.State.
var states = []string{"alive", "dead", "left"}

const alive = "alive"

// peers collects the peer counts by state, and a set of series for each live peer. Members with
// the same name are reported as one peer.
func (c *collector) peers(ch chan<- prometheus.Metric, all []stint.Member) {
	number, inStep := map[string]int{}, 0
	living := map[string]stint.Member{}
	for _, m := range all {
		number[m.State]++
		if m.State != alive {
			continue
		}
		if m.InSession {
			inStep++
		}
		m.Name = label(m.Name)
		living[m.Name] = worse(living[m.Name], m)
	}
	for _, state := range states {
		ch <- gauge(peers, float64(number[state]), state)
	}
	ch <- gauge(peers, float64(inStep), "in_step") // overlaps alive; the shipped alerts and dashboard read it
	ch <- gauge(inSession, float64(inStep))
	names := slices.Sorted(maps.Keys(living))
	for _, name := range names[:min(len(names), c.opts.MaxPeers)] {
		sendPeer(ch, living[name])
	}
}

// worse returns the member with the higher lag, or b if they are equal.
func worse(a, b stint.Member) stint.Member {
	if a.LagMax > b.LagMax {
		return a
	}
	return b
}

func sendPeer(ch chan<- prometheus.Metric, m stint.Member) {
	ch <- gauge(peerLag, m.Lag.Seconds(), m.Name)
	ch <- gauge(peerWorst, m.LagMax.Seconds(), m.Name)
	ch <- gauge(peerLog, float64(m.Backlog), m.Name)
	ch <- counter(peerOut, m.BytesOut, m.Name)
	ch <- counter(peerIn, m.BytesIn, m.Name)
	ch <- counter(peerRedial, m.Reconnects, m.Name)
}
