package metrics_test

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/metrics"
)

// Computing takes no fake time, so these tests give one node a replication ceiling by limiting
// the bytes that it reads from all of its peers together.
const (
	ceilingUpdates = 1000 // per second, approximately
	updateBytes    = 14
	maxLogBytes    = 1 << 20
	scrapeInterval = 5 * time.Second
)

type slowTransport struct {
	cluster.Transport
	bytes *rate.Limiter
}

func (s slowTransport) Listen(addr string) (net.Listener, error) {
	ln, err := s.Transport.Listen(addr)
	return slowListener{ln, s.bytes}, err
}

type slowListener struct {
	net.Listener
	bytes *rate.Limiter
}

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return slowConn{c, l.bytes}, err
}

type slowConn struct {
	net.Conn
	bytes *rate.Limiter
}

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), c.bytes.Burst())])
	time.Sleep(c.bytes.ReserveN(time.Now(), n).Delay())
	return n, err
}

// ceilingRig is a slow receiver, which is scraped, and two senders.
type ceilingRig struct {
	*nodetest.Rig
	keys     int // 0 for ever new keys
	takes    int // per sender
	registry *prometheus.Registry
	series   map[string][]string // scraped values
}

var ceilingLimit = nodetest.NoRefill(10_000)

func (r *ceilingRig) start() {
	for i := range 3 {
		cfg := r.Config(i)
		cfg.MaxKeys, cfg.MaxLogBytes = 50_000, maxLogBytes
		if i == 0 {
			cfg.Transport = slowTransport{cfg.Transport, rate.NewLimiter(ceilingUpdates*updateBytes, 512)}
		}
		r.Open(cfg)
	}
	r.AwaitCluster(r.Nodes...)
	r.registry, r.series = prometheus.NewRegistry(), make(map[string][]string)
	r.registry.MustRegister(metrics.New(r.Nodes[0], nil))
}

// offer sends the given updates per second for d, and returns the worst lag at each scrape.
func (r *ceilingRig) offer(updates int, d time.Duration) (lags []time.Duration) {
	const step = time.Second / 10
	for range d / scrapeInterval {
		for range scrapeInterval / step {
			r.take(updates / 10 / 2)
			time.Sleep(step)
		}
		r.scrape()
		for _, n := range r.Nodes {
			if s := n.Stats(); s.LogBytes > maxLogBytes || s.Keys > s.MaxKeys {
				r.Fatalf("%s: %d log bytes and %d keys, want at most %d and %d", s.Name, s.LogBytes, s.Keys, maxLogBytes, s.MaxKeys)
			}
		}
		peers := r.Nodes[0].Stats().Peers
		lags = append(lags, max(peers[0].LagMax, peers[1].LagMax))
	}
	return lags
}

// take consumes one event on each sender for each of the next n keys.
func (r *ceilingRig) take(n int) {
	for range n {
		key := r.takes
		if r.keys > 0 {
			key %= r.keys
		}
		for _, sender := range r.Nodes[1:] {
			sender.Allow(strconv.Itoa(key), ceilingLimit)
		}
		r.takes++
	}
}

func (r *ceilingRig) scrape() {
	families, err := r.registry.Gather()
	if err != nil {
		r.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			labels := `job="stint",instance="n0"`
			for _, l := range m.Label {
				labels += fmt.Sprintf(",%s=%q", l.GetName(), l.GetValue())
			}
			name := f.GetName() + "{" + labels + "}"
			r.series[name] = append(r.series[name], strconv.FormatFloat(m.GetGauge().GetValue()+m.GetCounter().GetValue(), 'f', -1, 64))
		}
	}
}

// alertCheck is a PromQL condition that must hold at the last scrape of a phase.
type alertCheck struct {
	end  time.Duration
	expr string
}

// checkAlerts has promtool evaluate the shipped alerts on the scraped series.
func checkAlerts(t *testing.T, series map[string][]string, checks ...alertCheck) {
	var tests []object
	for _, c := range checks {
		tests = append(tests, object{
			"expr": "group(" + c.expr + ")", "eval_time": (c.end - scrapeInterval).String(), "exp_samples": []object{{"labels": "{}", "value": 1}},
		})
	}
	testRules(t, series, scrapeInterval, scrapeInterval, tests)
}

// Below the ceiling, lag is flat and no alert is even pending. Beyond it, lag grows, memory stays
// bounded and StintPeerLag fires. The cluster recovers when the load drops.
func TestReplicationCeiling(t *testing.T) {
	testkit.Sweep(t) // the alerts need minutes of load
	const below, beyond, after, flat = 30 * time.Second, 210 * time.Second, 90 * time.Second, 200 * time.Millisecond
	for _, tt := range []struct {
		name string
		keys int
		loss string
	}{
		{"fixed keys", 2000, `absent(ALERTS{alertname="StintCountsLost"})`},
		{"new keys", 0, `ALERTS{alertname="StintCountsLost",alertstate="firing"}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &ceilingRig{keys: tt.keys}
			nodetest.Run(t, func(rig *nodetest.Rig) {
				r.Rig = rig
				r.start()
				if lags := r.offer(ceilingUpdates/2, below); slices.Max(lags) > flat {
					r.Errorf("below the ceiling: lags %v, want at most %v", lags, flat)
				}
				r.Sync()
				if got := r.Nodes[0].Stats().Applied; got != int64(2*r.takes) {
					r.Errorf("applied %d updates, want %d", got, 2*r.takes)
				}
				if lags := r.offer(2*ceilingUpdates, beyond); slices.Min(lags[2:]) < 2*time.Second {
					r.Errorf("beyond the ceiling: lags %v, want them to stay above 2s", lags)
				}
				if lags := r.offer(ceilingUpdates/2, after); lags[len(lags)-1] > flat {
					r.Errorf("below the ceiling again: lags %v, want them to return to %v", lags, flat)
				}
				r.Sync()
				r.AwaitCluster(r.Nodes...)
				for key := range tt.keys {
					used := 2 * ((r.takes - key + tt.keys - 1) / tt.keys)
					r.CheckRemaining(ceilingLimit.Burst-int64(used), strconv.Itoa(key), ceilingLimit, r.Nodes...)
				}
			})
			checkAlerts(t, r.series,
				alertCheck{below, `absent_over_time(ALERTS[1h])`},
				alertCheck{below, fmt.Sprintf(`abs(rate(stint_applied_updates_total[20s]) - %d) < 10`, ceilingUpdates/2)},
				alertCheck{below + beyond, `ALERTS{alertname="StintPeerLag",alertstate="firing"}`},
				alertCheck{below + beyond, tt.loss},
				alertCheck{below + beyond + after, `absent(ALERTS{alertname="StintPeerLag"})`},
			)
		})
	}
}
