package metrics

import (
	"cmp"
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
		ch <- prometheus.MustNewConstMetric(peers, prometheus.GaugeValue, float64(number[state]), state)
	}
	ch <- prometheus.MustNewConstMetric(peers, prometheus.GaugeValue, float64(inStep), "in_step") // overlaps alive; kept for compatibility
	ch <- prometheus.MustNewConstMetric(inSession, prometheus.GaugeValue, float64(inStep))
	for i, m := range byName(living) {
		if i == c.opts.MaxPeers {
			break
		}
		sendPeer(ch, m)
	}
}

// worse returns the member with the higher lag, or b if they are equal.
func worse(a, b stint.Member) stint.Member {
	if a.LagMax > b.LagMax {
		return a
	}
	return b
}

func byName(m map[string]stint.Member) []stint.Member {
	all := make([]stint.Member, 0, len(m))
	for _, p := range m {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b stint.Member) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func sendPeer(ch chan<- prometheus.Metric, m stint.Member) {
	gauge := func(d *prometheus.Desc, v float64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, m.Name)
	}
	count := func(d *prometheus.Desc, n int64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), m.Name)
	}
	gauge(peerLag, seconds(m.Lag))
	gauge(peerWorst, seconds(m.LagMax))
	gauge(peerLog, float64(m.Backlog))
	count(peerOut, m.BytesOut)
	count(peerIn, m.BytesIn)
	count(peerRedial, m.Reconnects)
}
