package cluster

import (
	"fmt"
	"testing"
	"time"
)

// startWithConfig opens a node at ip, which is also its name. cfg supplies settings such as seeds and a
// resolver.
func (r *testNetwork) startWithConfig(ip string, incarnation uint64, cfg Config) *node {
	n := &node{host: r.net.Host(ip), ip: ip, log: &logBuffer{}}
	cfg.Name, cfg.Incarnation, cfg.Label = ip, incarnation, "test"
	cfg.Transport, cfg.Logger, cfg.Change = n.host, n.log.logger(), n.recordEvent
	return r.open(n, cfg)
}

// A seed that has no seeds of its own depends on its peers to find it after a restart.
func TestRestartedSeedIsFound(t *testing.T) {
	for _, seed := range []string{"10.0.0.1:7946", "first:7946", "dns+all:7946"} {
		for _, downtime := range []time.Duration{0, 3 * time.Second, 70 * time.Second} {
			t.Run(fmt.Sprint(seed, "/", downtime), func(t *testing.T) {
				withNetwork(t, func(r *testNetwork) {
					dns := &fakeResolver{}
					dns.set("first", "10.0.0.1")
					dns.set("all", "10.0.0.1", "10.0.0.2", "10.0.0.3")
					cfg := Config{Join: []string{seed}, Resolver: dns}
					a := r.start("a", "10.0.0.1", 1)
					r.startWithConfig("10.0.0.2", 2, cfg)
					r.startWithConfig("10.0.0.3", 3, cfg)
					r.waitFor(5*time.Second, "the cluster forms", func() bool { return a.linkedTo(2, 3) })
					a.Close(r.Context())
					time.Sleep(downtime)
					a = r.start("a", "10.0.0.1", 4)
					r.waitFor(2*time.Second, "the seed is found", func() bool { return a.linkedTo(2, 3) })
				})
			})
		}
	}
}

func TestSilentSeedsDoNotDelayJoining(t *testing.T) {
	var ips, addrs []string
	for i := 20; i > 0; i-- {
		ips, addrs = append(ips, fmt.Sprint("10.0.1.", i)), append(addrs, fmt.Sprintf("10.0.1.%d:7946", i))
	}
	for name, seeds := range map[string][]string{"list": addrs, "name": {"dns+pods:7946"}} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(r *testNetwork) {
				dns := &fakeResolver{}
				dns.set("pods", ips...)
				for _, ip := range ips[:len(ips)-1] {
					r.net.Cut("10.0.0.2", ip)
				}
				r.start("a", "10.0.1.1", 1)
				b := r.startWithConfig("10.0.0.2", 2, Config{Join: seeds, Resolver: dns})
				r.waitFor(time.Second, "the live seed is joined", func() bool { return b.linkedTo(1) })
			})
		})
	}
}

func TestDuplicateAddressIsLogged(t *testing.T) {
	withNetwork(t, func(r *testNetwork) {
		a := r.startWithConfig("10.0.0.1", 1, Config{Advertise: "172.17.0.1"})
		time.Sleep(time.Second)
		r.startWithConfig("10.0.0.2", 2, Config{Advertise: "172.17.0.1", Join: []string{"10.0.0.1:7946"}})
		time.Sleep(time.Minute)
		if got := a.log.count("level=ERROR", "advertises this node's address"); got != 1 {
			r.Errorf("got %d errors, want 1:\n%s", got, a.log)
		}
	})
}

func TestUnbracketedPortIsLogged(t *testing.T) {
	for advertise, want := range map[string]int{"fd00::5:7946": 1, "[fd00::5]:7946": 0, "[fd00::5:7946]": 0, "fd00::5": 0, "10.0.0.1:7946": 0} {
		withNetwork(t, func(r *testNetwork) {
			if got := r.startWithConfig("fd00::5", 1, Config{Advertise: advertise}).log.warnings("brackets"); got != want {
				r.Errorf("%s: got %d warnings, want %d", advertise, got, want)
			}
		})
	}
}
