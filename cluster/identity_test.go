package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// Two clusters stay separate when a node of one (y, which joins x) reuses the address of a crashed member of
// the other (a, b and c).
func TestReusedAddressMergesNothing(t *testing.T) {
	testkit.Long(t)
	for _, keys := range [][][]byte{nil, {clusterKey(1)}} {
		for _, tt := range []struct {
			what, name, ip string
			after          time.Duration
		}{
			{"while it counts as alive", "y", "10.0.0.3", 0},
			{"while it gets gossip", "y", "10.0.0.3", 5 * time.Second},
			{"under the same name", "c", "10.0.0.3", 5 * time.Second},
			{"of a seed", "y", "10.0.0.1", 5 * time.Second},
		} {
			t.Run(fmt.Sprint(tt.what, "/", len(keys)), func(t *testing.T) {
				withNetwork(t, func(r *testNetwork) {
					r.keys = keys
					a, b, c := r.startThreeNodes()
					x := r.start("x", "10.0.1.1", 11)
					crashed, survivor := c, uint64(1)
					if tt.ip == a.ip {
						crashed, survivor = a, 3
					}
					crashed.host.Crash()
					time.Sleep(tt.after)
					y := r.start(tt.name, tt.ip, 12, x.ip)
					r.start("d", "10.0.0.4", 4, b.ip) // gives the cluster something to gossip about
					time.Sleep(12 * time.Second)
					if !b.linkedTo(survivor, 4) || !x.linkedTo(12) || len(y.Members()) != 2 {
						r.Errorf("got the members %v and %v, want two separate clusters", b.Members(), y.Members())
					}
				})
			})
		}
	}
}

// A restarted node does not join another cluster that now has one of its seed addresses, although it
// remembers no member there.
func TestRestartedNodeAvoidsReusedSeed(t *testing.T) {
	withNetwork(t, func(r *testNetwork) {
		seeds := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
		a, b, c := r.start("a", seeds[0], 1, seeds...), r.start("b", seeds[1], 2, seeds...), r.start("c", seeds[2], 3, seeds...)
		x := r.start("x", "10.0.1.1", 11)
		r.waitFor(5*time.Second, "all nodes are linked", func() bool { return a.linkedTo(2, 3) && b.linkedTo(1, 3) })
		c.kill()
		y := r.start("y", c.ip, 12, x.ip)
		time.Sleep(10 * time.Second)
		b.kill()
		b = r.start("b", b.ip, 4, seeds...)
		time.Sleep(10 * time.Second)
		a.kill()
		a = r.start("a", a.ip, 5, seeds...)
		time.Sleep(10 * time.Second)
		if !a.linkedTo(4) || !y.linkedTo(11) {
			r.Fatalf("got the members %v and %v, want two separate clusters", a.Members(), y.Members())
		}
		if a.log.warnings("another cluster") != 1 {
			r.Errorf("want 1 warning about another cluster, got:\n%s", a.log)
		}

		// Joining from the other side is deliberate.
		r.start("bridge", "10.0.2.1", 20, x.ip, a.ip)
		r.waitFor(10*time.Second, "the clusters are joined", func() bool { return a.linkedTo(4, 11, 12, 20) })
		a.kill()
		b.kill()
		a = r.start("a", a.ip, 6, seeds...)
		r.waitFor(10*time.Second, "the seed is accepted again", func() bool { return a.linkedTo(11, 12, 20) })
	})
}

// A stale DNS answer does not merge two clusters. Two Kubernetes namespaces differ only in their label or
// seed, and a pod's address moves to the other namespace while DNS caches still have it.
func TestStaleNameMergesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		otherSeed, otherLabel string
		joins                 bool
	}{
		"other label":               {otherSeed: "pods", otherLabel: "there", joins: false},
		"other label and a new pod": {otherSeed: "pods", otherLabel: "there", joins: true},
		"same name with other seed": {otherSeed: "others", otherLabel: "", joins: false},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(r *testNetwork) {
				here, there := &fakeResolver{}, &fakeResolver{}
				labels := map[*fakeResolver]string{there: tt.otherLabel}
				pod := func(dns *fakeResolver, seed, name, ip string, incarnation uint64) *node {
					n := &node{host: r.net.Host(ip), ip: ip, log: &logBuffer{}}
					return r.open(n, Config{
						Name: name, Incarnation: incarnation, Join: []string{"dns+" + seed + ":7946"}, Resolver: dns,
						Transport: n.host, Logger: n.log.logger(), Change: n.recordEvent, Label: labels[dns],
					})
				}
				here.set("pods", "10.0.0.1", "10.0.0.2")
				there.set(tt.otherSeed, "10.0.1.1")
				a, b := pod(here, "pods", "p0", "10.0.0.1", 1), pod(here, "pods", "p1", "10.0.0.2", 2)
				x := pod(there, tt.otherSeed, "p0", "10.0.1.1", 11)
				r.waitFor(5*time.Second, "the pods are linked", func() bool { return a.linkedTo(2) && b.linkedTo(1) })
				b.kill()
				there.set(tt.otherSeed, x.ip, b.ip)
				r.net.Cut(x.ip, b.ip) // so the new pod has not joined its own cluster
				y := pod(there, tt.otherSeed, "p1", b.ip, 12)
				var want []uint64
				if tt.joins {
					pod(here, "pods", "p2", "10.0.0.3", 3)
					want = []uint64{3}
				}
				time.Sleep(10 * time.Second)
				r.net.Heal()
				time.Sleep(10 * time.Second)
				if !a.linkedTo(want...) || !y.linkedTo(11) {
					r.Errorf("got the members %v and %v, want two separate clusters", a.Members(), y.Members())
				}
			})
		})
	}
}

// A replacement pod joins at once, although its lookup finds only itself and the survivor, which remembers
// another peer.
func TestSurvivorAcceptsReplacement(t *testing.T) {
	for _, ips := range [][]string{{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, {"127.0.0.1", "127.0.0.2", "127.0.0.3"}} {
		withNetwork(t, func(r *testNetwork) {
			dns := &fakeResolver{}
			dns.set("pods", ips[0], ips[1])
			start := func(i int) *node {
				return r.startWithConfig(ips[i], uint64(i+1), Config{Bind: ips[i] + ":7946", Join: []string{"dns+pods:7946"}, Resolver: dns})
			}
			a, b := start(0), start(1)
			r.waitFor(5*time.Second, "the pods are linked", func() bool { return a.linkedTo(2) })
			b.Close(r.Context())
			dns.set("pods", ips[0])
			time.Sleep(8 * time.Second)
			dns.set("pods", ips[0], ips[2])
			c := start(2)
			r.waitFor(100*time.Millisecond, "the replacement joins", func() bool { return c.linkedTo(1) })
		})
	}
}

// Another loopback address with this node's port is a peer that has not started yet.
func TestLoopbackPeerIsNotSelf(t *testing.T) {
	withNetwork(t, func(r *testNetwork) {
		dns := &fakeResolver{}
		dns.set("pods", "127.0.0.1", "127.0.0.2")
		r.net.Host("127.0.0.2")
		r.startWithConfig("127.0.0.1", 1, Config{
			Bind: "127.0.0.1:7946", Join: []string{"dns+pods:7946"}, Resolver: dns,
			SelfSeeded: func() { r.Error("SelfSeeded was called, want the node to keep waiting for its peer") },
		})
		time.Sleep(5 * time.Second)
	})
}

// When all seeds restart together, the surviving worker finds them. They do not know its address.
func TestReplacedSeedsAreFound(t *testing.T) {
	for name, tt := range map[string]struct{ worker, before, after []string }{ // the seed lists of the worker, the old seeds and the new seeds
		"one list":    {[]string{"s1:7946", "s2:7946"}, []string{"s1:7946", "s2:7946"}, []string{"s1:7946", "s2:7946"}},
		"one name":    {[]string{"dns+all:7946"}, []string{"dns+all:7946"}, []string{"dns+all:7946"}},
		"first seed":  {[]string{"s1:7946"}, []string{"dns+all:7946"}, []string{"dns+all:7946"}},
		"longer list": {[]string{"s1:7946"}, []string{"s1:7946"}, []string{"s1:7946", "s2:7946"}},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(r *testNetwork) {
				dns := &fakeResolver{}
				dns.set("s1", "10.0.0.1")
				dns.set("s2", "10.0.0.2")
				dns.set("all", "10.0.0.1", "10.0.0.2")
				s1 := r.startWithConfig("10.0.0.1", 1, Config{Join: tt.before, Resolver: dns})
				s2 := r.startWithConfig("10.0.0.2", 2, Config{Join: tt.before, Resolver: dns})
				worker := r.startWithConfig("10.0.0.3", 3, Config{Join: tt.worker, Resolver: dns})
				r.waitFor(5*time.Second, "all nodes are linked", func() bool { return worker.linkedTo(1, 2) })
				s1.kill()
				s2.kill()
				r.startWithConfig(s1.ip, 4, Config{Join: tt.after, Resolver: dns})
				r.startWithConfig(s2.ip, 5, Config{Join: tt.after, Resolver: dns})
				r.waitFor(10*time.Second, "the seeds are found", func() bool { return worker.linkedTo(4, 5) })
			})
		})
	}
}

// A partition heals even if node a's seed has crashed, and every node on the other side has been replaced.
func TestPartitionHealsAfterReplacements(t *testing.T) {
	for _, together := range []bool{false, true} {
		withNetwork(t, func(r *testNetwork) {
			c := r.start("c", "10.0.0.3", 3, "10.0.0.4")
			d := r.start("d", "10.0.0.4", 4, "10.0.0.3")
			seed := r.start("seed", "10.0.0.2", 2, c.ip)
			a := r.start("a", "10.0.0.1", 1, seed.ip)
			r.waitFor(10*time.Second, "all nodes are linked", func() bool { return a.linkedTo(2, 3, 4) && c.linkedTo(1, 2, 4) && d.linkedTo(1, 2, 3) })
			seed.kill()
			r.net.Split(a.ip)
			time.Sleep(5 * time.Second)
			c.kill()
			if together {
				d.kill()
				r.start("e", c.ip, 5, d.ip)
				r.start("f", d.ip, 6, c.ip)
			} else {
				e := r.start("e", c.ip, 5, d.ip, "10.0.0.8")
				r.waitFor(5*time.Second, "the first is replaced", func() bool { return e.linkedTo(4) })
				d.kill()
				r.start("f", d.ip, 6, c.ip, "10.0.0.9")
			}
			time.Sleep(5 * time.Second)
			r.net.Heal()
			r.waitFor(20*time.Second, "the partition heals", func() bool { return a.linkedTo(5, 6) })
		})
	}
}
