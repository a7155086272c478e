package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/stint-go/stint"
)

// some are peers without a node.
type some []stint.Member

func (some) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range labelled {
		ch <- d
	}
}

func (s some) Collect(ch chan<- prometheus.Metric) {
	c := &collector{opts: Options{MaxPeers: 10}}
	c.peers(ch, s)
}

// Two members of one name, and one whose name is no UTF-8, do not make the rest unreadable.
func TestPeersOfOddNames(t *testing.T) {
	all := some{
		{Name: "twin", State: "alive", LagMax: time.Minute, BytesOut: 1},
		{Name: "twin", State: "alive", LagMax: time.Second, BytesOut: 2},
		{Name: "twin", State: "dead", LagMax: time.Hour},
		{Name: "a\xffb", State: "alive"},
	}
	want := `# HELP stint_peer_lag_worst_seconds Highest replication lag of the peer in the last 10 to 20 s.
# TYPE stint_peer_lag_worst_seconds gauge
stint_peer_lag_worst_seconds{peer="\"a\\xffb\""} 0
stint_peer_lag_worst_seconds{peer="twin"} 60
`
	if err := testutil.CollectAndCompare(all, strings.NewReader(want), "stint_peer_lag_worst_seconds"); err != nil {
		t.Error(err)
	}
}
