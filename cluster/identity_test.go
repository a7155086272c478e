package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// The incarnations of x and y, the nodes of a second cluster.
const idX, idY = 11, 12

// Two clusters stay separate when a node of one (y, which joins x) reuses the address of a crashed member of
// the other (a, b and c).
func TestReusedAddressMergesNothing(t *testing.T) {
	testkit.Long(t)
	for _, keys := range [][][]byte{nil, {clusterKey(1)}} {
		for _, tt := range []struct {
			what     string
			name, ip string        // of y
			after    time.Duration // from the crash until y starts
		}{
			{"while it counts as alive", "y", "10.0.0.3", 0},
			{"while it gets gossip", "y", "10.0.0.3", 5 * time.Second},
			{"under the same name", "c", "10.0.0.3", 5 * time.Second},
			{"of a seed", "y", "10.0.0.1", 5 * time.Second},
		} {
			t.Run(fmt.Sprint(tt.what, "/", len(keys)), func(t *testing.T) {
				withNetwork(t, func(env *testNetwork) {
					env.keys = keys
					a, b, c := env.startThreeNodes()
					x := env.start("x", "10.0.1.1", idX)

					crashed, survivor := c, uint64(idA)
					if tt.ip == a.ip {
						crashed, survivor = a, idC
					}
					crashed.host.Crash()
					time.Sleep(tt.after)
					y := env.start(tt.name, tt.ip, idY, x.ip)
					env.start("d", "10.0.0.4", idD, b.ip) // gives the cluster something to gossip about
					time.Sleep(12 * time.Second)

					if !b.linkedTo(survivor, idD) || !x.linkedTo(idY) || len(y.Members()) != 2 {
						env.Errorf("got the members %v and %v, want two separate clusters", b.Members(), y.Members())
					}
				})
			})
		}
	}
}

// A restarted node does not join another cluster that now has one of its seed addresses, although it
// remembers no member there.
func TestRestartedNodeAvoidsReusedSeed(t *testing.T) {
	withNetwork(t, func(env *testNetwork) {
		const idSecondB, idSecondA, idThirdA, idBridge = 4, 5, 6, 20
		seeds := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
		a, b, c := env.start("a", seeds[0], idA, seeds...), env.start("b", seeds[1], idB, seeds...), env.start("c", seeds[2], idC, seeds...)
		x := env.start("x", "10.0.1.1", idX)
		env.waitFor(5*time.Second, "all nodes are linked", func() bool { return a.linkedTo(idB, idC) && b.linkedTo(idA, idC) })

		// y takes c's address. Then b and a restart, so neither remembers c.
		c.kill()
		y := env.start("y", c.ip, idY, x.ip)
		time.Sleep(10 * time.Second)
		b.kill()
		b = env.start("b", b.ip, idSecondB, seeds...)
		time.Sleep(10 * time.Second)
		a.kill()
		a = env.start("a", a.ip, idSecondA, seeds...)
		time.Sleep(10 * time.Second)
		if !a.linkedTo(idSecondB) || !y.linkedTo(idX) {
			env.Fatalf("got the members %v and %v, want two separate clusters", a.Members(), y.Members())
		}
		if a.log.warnings("another cluster") != 1 {
			env.Errorf("want 1 warning about another cluster, got:\n%s", a.log)
		}

		// A node with a seed in each cluster merges them on purpose. After that, y is a valid seed for a.
		env.start("bridge", "10.0.2.1", idBridge, x.ip, a.ip)
		env.waitFor(10*time.Second, "the clusters are joined", func() bool { return a.linkedTo(idSecondB, idX, idY, idBridge) })
		a.kill()
		b.kill()
		a = env.start("a", a.ip, idThirdA, seeds...)
		env.waitFor(10*time.Second, "the seed is accepted again", func() bool { return a.linkedTo(idX, idY, idBridge) })
	})
}

// A stale DNS answer does not merge two clusters. Two Kubernetes namespaces differ only in their label or
// seed, and a pod's address moves to the other namespace while DNS caches still have it.
func TestStaleNameMergesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		otherSeed, otherLabel string
		newPod                bool // another pod starts in the first namespace, and gets the stale answer
	}{
		"other label":               {otherSeed: "pods", otherLabel: "there", newPod: false},
		"other label and a new pod": {otherSeed: "pods", otherLabel: "there", newPod: true},
		"same name with other seed": {otherSeed: "others", otherLabel: "", newPod: false},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(env *testNetwork) {
				here, there := &fakeResolver{}, &fakeResolver{}
				labels := map[*fakeResolver]string{there: tt.otherLabel}
				pod := func(dns *fakeResolver, seed, name, ip string, incarnation uint64) *node {
					n := &node{host: env.net.Host(ip), ip: ip, log: &logBuffer{}}
					return env.open(n, Config{
						Name: name, Incarnation: incarnation, Join: []string{"dns+" + seed + ":7946"}, resolver: dns,
						Transport: n.host, Logger: n.log.logger(), Change: n.recordEvent, Label: labels[dns],
					})
				}

				here.set("pods", "10.0.0.1", "10.0.0.2")
				there.set(tt.otherSeed, "10.0.1.1")
				a, b := pod(here, "pods", "p0", "10.0.0.1", idA), pod(here, "pods", "p1", "10.0.0.2", idB)
				x := pod(there, tt.otherSeed, "p0", "10.0.1.1", idX)
				env.waitFor(5*time.Second, "the pods are linked", func() bool { return a.linkedTo(idB) && b.linkedTo(idA) })

				// b's address moves to the other namespace, while the first one's DNS still lists it.
				b.kill()
				there.set(tt.otherSeed, x.ip, b.ip)
				env.net.Cut(x.ip, b.ip) // so the new pod has not joined its own cluster
				y := pod(there, tt.otherSeed, "p1", b.ip, idY)
				var want []uint64
				if tt.newPod {
					pod(here, "pods", "p2", "10.0.0.3", idC)
					want = []uint64{idC}
				}
				time.Sleep(10 * time.Second)
				env.net.Heal()
				time.Sleep(10 * time.Second)

				if !a.linkedTo(want...) || !y.linkedTo(idX) {
					env.Errorf("got the members %v and %v, want two separate clusters", a.Members(), y.Members())
				}
			})
		})
	}
}

// A replacement pod joins at once, although its lookup finds only itself and the survivor, which remembers
// another peer.
func TestSurvivorAcceptsReplacement(t *testing.T) {
	for _, ips := range [][]string{{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, {"127.0.0.1", "127.0.0.2", "127.0.0.3"}} {
		withNetwork(t, func(env *testNetwork) {
			dns := &fakeResolver{}
			dns.set("pods", ips[0], ips[1])
			start := func(i int) *node {
				return env.startWithConfig(ips[i], uint64(i+1), Config{Bind: ips[i] + ":7946", Join: []string{"dns+pods:7946"}, resolver: dns})
			}
			a, b := start(0), start(1)
			env.waitFor(5*time.Second, "the pods are linked", func() bool { return a.linkedTo(idB) })

			b.Close(env.Context())
			dns.set("pods", ips[0])
			time.Sleep(8 * time.Second)

			dns.set("pods", ips[0], ips[2])
			c := start(2)
			env.waitFor(100*time.Millisecond, "the replacement joins", func() bool { return c.linkedTo(idA) })
		})
	}
}

// Another loopback address with this node's port is a peer that has not started yet.
func TestLoopbackPeerIsNotSelf(t *testing.T) {
	withNetwork(t, func(env *testNetwork) {
		dns := &fakeResolver{}
		dns.set("pods", "127.0.0.1", "127.0.0.2")
		env.net.Host("127.0.0.2")
		env.startWithConfig("127.0.0.1", idA, Config{
			Bind: "127.0.0.1:7946", Join: []string{"dns+pods:7946"}, resolver: dns,
			SelfSeeded: func() { env.Error("SelfSeeded was called, want the node to keep waiting for its peer") },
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
			withNetwork(t, func(env *testNetwork) {
				dns := &fakeResolver{}
				dns.set("s1", "10.0.0.1")
				dns.set("s2", "10.0.0.2")
				dns.set("all", "10.0.0.1", "10.0.0.2")
				const idS1, idS2, idWorker, idNewS1, idNewS2 = 1, 2, 3, 4, 5
				s1 := env.startWithConfig("10.0.0.1", idS1, Config{Join: tt.before, resolver: dns})
				s2 := env.startWithConfig("10.0.0.2", idS2, Config{Join: tt.before, resolver: dns})
				worker := env.startWithConfig("10.0.0.3", idWorker, Config{Join: tt.worker, resolver: dns})
				env.waitFor(5*time.Second, "all nodes are linked", func() bool { return worker.linkedTo(idS1, idS2) })

				s1.kill()
				s2.kill()
				env.startWithConfig(s1.ip, idNewS1, Config{Join: tt.after, resolver: dns})
				env.startWithConfig(s2.ip, idNewS2, Config{Join: tt.after, resolver: dns})
				env.waitFor(10*time.Second, "the seeds are found", func() bool { return worker.linkedTo(idNewS1, idNewS2) })
			})
		})
	}
}

// A partition heals even if node a's seed has crashed, and every node on the other side has been replaced.
func TestPartitionHealsAfterReplacements(t *testing.T) {
	const idSeed, idE, idF = 2, 5, 6
	for _, together := range []bool{false, true} {
		withNetwork(t, func(env *testNetwork) {
			c := env.start("c", "10.0.0.3", idC, "10.0.0.4")
			d := env.start("d", "10.0.0.4", idD, "10.0.0.3")
			seed := env.start("seed", "10.0.0.2", idSeed, c.ip)
			a := env.start("a", "10.0.0.1", idA, seed.ip)
			env.waitFor(10*time.Second, "all nodes are linked", func() bool {
				return a.linkedTo(idSeed, idC, idD) && c.linkedTo(idA, idSeed, idD) && d.linkedTo(idA, idSeed, idC)
			})

			seed.kill()
			env.net.Split(a.ip)
			time.Sleep(5 * time.Second)

			// e and f replace c and d: together with the same seeds, or one by one with different seeds.
			c.kill()
			if together {
				d.kill()
				env.start("e", c.ip, idE, d.ip)
				env.start("f", d.ip, idF, c.ip)
			} else {
				e := env.start("e", c.ip, idE, d.ip, "10.0.0.8")
				env.waitFor(5*time.Second, "the first is replaced", func() bool { return e.linkedTo(idD) })
				d.kill()
				env.start("f", d.ip, idF, c.ip, "10.0.0.9")
			}
			time.Sleep(5 * time.Second)

			env.net.Heal()
			env.waitFor(20*time.Second, "the partition heals", func() bool { return a.linkedTo(idE, idF) })
		})
	}
}
