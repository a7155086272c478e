package cluster

import (
	"fmt"
	"testing"
	"time"
)

// A seed that has no seeds of its own depends on its peers to find it after a restart.
func TestRestartedSeedIsFound(t *testing.T) {
	for _, seed := range []string{"10.0.0.1:7946", "first:7946", "dns+all:7946"} {
		for _, downtime := range []time.Duration{0, 3 * time.Second, 70 * time.Second} {
			t.Run(fmt.Sprint(seed, "/", downtime), func(t *testing.T) {
				withNetwork(t, func(env *testNetwork) {
					dns := &fakeResolver{}
					dns.set("first", "10.0.0.1")
					dns.set("all", "10.0.0.1", "10.0.0.2", "10.0.0.3")
					cfg := Config{Join: []string{seed}, resolver: dns}
					a := env.start("a", "10.0.0.1", idA)
					env.startWithConfig("10.0.0.2", idB, cfg)
					env.startWithConfig("10.0.0.3", idC, cfg)
					env.waitFor(5*time.Second, "the cluster forms", func() bool { return a.linkedTo(idB, idC) })

					a.Close(env.Context())
					time.Sleep(downtime)
					const idSecondA = 4
					a = env.start("a", "10.0.0.1", idSecondA)
					env.waitFor(2*time.Second, "the seed is found", func() bool { return a.linkedTo(idB, idC) })
				})
			})
		}
	}
}

// A node joins within a second although only the last of its 20 seed addresses responds.
func TestSilentSeedsDoNotDelayJoining(t *testing.T) {
	var ips, addrs []string
	for i := 20; i > 0; i-- {
		ips, addrs = append(ips, fmt.Sprint("10.0.1.", i)), append(addrs, fmt.Sprintf("10.0.1.%d:7946", i))
	}
	for name, seeds := range map[string][]string{"list": addrs, "name": {"dns+pods:7946"}} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(env *testNetwork) {
				dns := &fakeResolver{}
				dns.set("pods", ips...)
				for _, ip := range ips[:len(ips)-1] {
					env.net.Cut("10.0.0.2", ip)
				}
				env.start("a", "10.0.1.1", idA)
				b := env.startWithConfig("10.0.0.2", idB, Config{Join: seeds, resolver: dns})
				env.waitFor(time.Second, "the live seed is joined", func() bool { return b.linkedTo(idA) })
			})
		})
	}
}

func TestDuplicateAddressIsLogged(t *testing.T) {
	withNetwork(t, func(env *testNetwork) {
		a := env.startWithConfig("10.0.0.1", idA, Config{Advertise: "172.17.0.1"})
		time.Sleep(time.Second)
		env.startWithConfig("10.0.0.2", idB, Config{Advertise: "172.17.0.1", Join: []string{"10.0.0.1:7946"}})
		time.Sleep(time.Minute)
		if got := a.log.count("level=ERROR", "advertises this node's address"); got != 1 {
			env.Errorf("got %d errors, want 1:\n%s", got, a.log)
		}
	})
}

// An advertised IPv6 address that seems to end in a port, but has no brackets, causes a warning.
func TestUnbracketedPortIsLogged(t *testing.T) {
	for advertise, want := range map[string]int{"fd00::5:7946": 1, "[fd00::5]:7946": 0, "[fd00::5:7946]": 0, "fd00::5": 0, "10.0.0.1:7946": 0} {
		withNetwork(t, func(env *testNetwork) {
			if got := env.startWithConfig("fd00::5", idA, Config{Advertise: advertise}).log.warnings("brackets"); got != want {
				env.Errorf("%s: got %d warnings, want %d", advertise, got, want)
			}
		})
	}
}
