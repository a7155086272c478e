package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestReusedAddressMergesNothing(t *testing.T) {
	testkit.Long(t)
	for _, keys := range [][][]byte{nil, {key(1)}} {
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
				inBubble(t, func(r *rig) {
					r.keys = keys
					a, b, c := r.three()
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
					if !b.linked(survivor, 4) || !x.linked(12) || len(y.Members()) != 2 {
						r.Errorf("got %v and %v", b.Members(), y.Members())
					}
				})
			})
		}
	}
}

// The seed list still has the address, and the restarted node remembers no member there.
func TestRestartedNodeAvoidsReusedSeed(t *testing.T) {
	inBubble(t, func(r *rig) {
		seeds := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
		a, b, c := r.start("a", seeds[0], 1, seeds...), r.start("b", seeds[1], 2, seeds...), r.start("c", seeds[2], 3, seeds...)
		x := r.start("x", "10.0.1.1", 11)
		r.within(5*time.Second, "all have met", func() bool { return a.linked(2, 3) && b.linked(1, 3) })
		c.kill()
		y := r.start("y", c.ip, 12, x.ip)
		time.Sleep(10 * time.Second)
		b.kill()
		b = r.start("b", b.ip, 4, seeds...)
		time.Sleep(10 * time.Second)
		a.kill()
		a = r.start("a", a.ip, 5, seeds...)
		time.Sleep(10 * time.Second)
		if !a.linked(4) || !y.linked(11) {
			r.Fatalf("got %v and %v", a.Members(), y.Members())
		}
		if a.log.warnings("another cluster") != 1 {
			r.Errorf("the log does not name the problem:\n%s", a.log)
		}

		// Joining from the other side is deliberate.
		r.start("bridge", "10.0.2.1", 20, x.ip, a.ip)
		r.within(10*time.Second, "the clusters are joined", func() bool { return a.linked(4, 11, 12, 20) })
		a.kill()
		b.kill()
		a = r.start("a", a.ip, 6, seeds...)
		r.within(10*time.Second, "the seed is accepted again", func() bool { return a.linked(11, 12, 20) })
	})
}

// Two Kubernetes namespaces differ only in their label or seed. A pod's address moves to the other
// namespace while DNS caches still have it.
func TestStaleNameMergesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		otherSeed, otherLabel string
		joins                 bool
	}{
		"other label":               {"pods", "there", false},
		"other label and a new pod": {"pods", "there", true},
		"same name with other seed": {"others", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(r *rig) {
				here, there := &zone{}, &zone{}
				labels := map[*zone]string{there: tt.otherLabel}
				pod := func(z *zone, seed, name, ip string, incarnation uint64) *node {
					n := &node{host: r.net.Host(ip), ip: ip, log: &lines{}}
					return r.open(n, Config{
						Name: name, Incarnation: incarnation, Join: []string{"dns+" + seed + ":7946"}, Resolver: z,
						Transport: n.host, Logger: n.log.logger(), Change: n.change, Label: labels[z],
					})
				}
				here.set("pods", "10.0.0.1", "10.0.0.2")
				there.set(tt.otherSeed, "10.0.1.1")
				a, b := pod(here, "pods", "p0", "10.0.0.1", 1), pod(here, "pods", "p1", "10.0.0.2", 2)
				x := pod(there, tt.otherSeed, "p0", "10.0.1.1", 11)
				r.within(5*time.Second, "the pods have met", func() bool { return a.linked(2) && b.linked(1) })
				b.kill()
				there.set(tt.otherSeed, x.ip, b.ip)
				r.net.Cut(x.ip, b.ip) // so the new pod has not met its own cluster
				y := pod(there, tt.otherSeed, "p1", b.ip, 12)
				var want []uint64
				if tt.joins {
					pod(here, "pods", "p2", "10.0.0.3", 3)
					want = []uint64{3}
				}
				time.Sleep(10 * time.Second)
				r.net.Heal()
				time.Sleep(10 * time.Second)
				if !a.linked(want...) || !y.linked(11) {
					r.Errorf("got %v and %v", a.Members(), y.Members())
				}
			})
		})
	}
}

// The replacement's lookup finds only itself and the survivor, which remembers another peer.
func TestSurvivorAcceptsReplacement(t *testing.T) {
	for _, ips := range [][]string{{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, {"127.0.0.1", "127.0.0.2", "127.0.0.3"}} {
		inBubble(t, func(r *rig) {
			z := &zone{}
			z.set("pods", ips[0], ips[1])
			start := func(i int) *node {
				return r.startWith(ips[i], uint64(i+1), Config{Bind: ips[i] + ":7946", Join: []string{"dns+pods:7946"}, Resolver: z})
			}
			a, b := start(0), start(1)
			r.within(5*time.Second, "the pods have met", func() bool { return a.linked(2) })
			b.Close(r.Context())
			z.set("pods", ips[0])
			time.Sleep(8 * time.Second)
			z.set("pods", ips[0], ips[2])
			c := start(2)
			r.within(100*time.Millisecond, "the replacement joins", func() bool { return c.linked(1) })
		})
	}
}

// Another loopback address with this node's port is a peer that has not started yet.
func TestLoopbackPeerIsNotSelf(t *testing.T) {
	inBubble(t, func(r *rig) {
		z := &zone{}
		z.set("pods", "127.0.0.1", "127.0.0.2")
		r.net.Host("127.0.0.2")
		r.startWith("127.0.0.1", 1, Config{
			Bind: "127.0.0.1:7946", Join: []string{"dns+pods:7946"}, Resolver: z,
			SelfSeeded: func() { r.Error("the node stopped waiting for its peer") },
		})
		time.Sleep(5 * time.Second)
	})
}

// The seeds restart together, and only the worker can find them.
func TestReplacedSeedsAreFound(t *testing.T) {
	for name, tt := range map[string]struct{ worker, before, after []string }{
		"one list":    {[]string{"s1:7946", "s2:7946"}, []string{"s1:7946", "s2:7946"}, []string{"s1:7946", "s2:7946"}},
		"one name":    {[]string{"dns+all:7946"}, []string{"dns+all:7946"}, []string{"dns+all:7946"}},
		"first seed":  {[]string{"s1:7946"}, []string{"dns+all:7946"}, []string{"dns+all:7946"}},
		"longer list": {[]string{"s1:7946"}, []string{"s1:7946"}, []string{"s1:7946", "s2:7946"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(r *rig) {
				z := &zone{}
				z.set("s1", "10.0.0.1")
				z.set("s2", "10.0.0.2")
				z.set("all", "10.0.0.1", "10.0.0.2")
				s1 := r.startWith("10.0.0.1", 1, Config{Join: tt.before, Resolver: z})
				s2 := r.startWith("10.0.0.2", 2, Config{Join: tt.before, Resolver: z})
				worker := r.startWith("10.0.0.3", 3, Config{Join: tt.worker, Resolver: z})
				r.within(5*time.Second, "all have met", func() bool { return worker.linked(1, 2) })
				s1.kill()
				s2.kill()
				r.startWith(s1.ip, 4, Config{Join: tt.after, Resolver: z})
				r.startWith(s2.ip, 5, Config{Join: tt.after, Resolver: z})
				r.within(10*time.Second, "the seeds are found", func() bool { return worker.linked(4, 5) })
			})
		})
	}
}

// No seed and no process of the far side survives the partition.
func TestPartitionHealsAfterReplacements(t *testing.T) {
	for _, together := range []bool{false, true} {
		inBubble(t, func(r *rig) {
			c := r.start("c", "10.0.0.3", 3, "10.0.0.4")
			d := r.start("d", "10.0.0.4", 4, "10.0.0.3")
			seed := r.start("seed", "10.0.0.2", 2, c.ip)
			a := r.start("a", "10.0.0.1", 1, seed.ip)
			r.within(10*time.Second, "all have met", func() bool { return a.linked(2, 3, 4) && c.linked(1, 2, 4) && d.linked(1, 2, 3) })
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
				r.within(5*time.Second, "the first is replaced", func() bool { return e.linked(4) })
				d.kill()
				r.start("f", d.ip, 6, c.ip, "10.0.0.9")
			}
			time.Sleep(5 * time.Second)
			r.net.Heal()
			r.within(20*time.Second, "the partition heals", func() bool { return a.linked(5, 6) })
		})
	}
}
