package cluster

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// An address without a node is silent, like one behind a firewall or that of a replica that is cut off.
func TestUnreachableUnderDualStackDNS(t *testing.T) {
	const (
		a4, b4, c4 = "10.0.0.1", "10.0.0.2", "10.0.0.3"
		a6, b6, c6 = "fd00::1", "fd00::2", "fd00::3"
	)
	for name, tc := range map[string]struct{ nodes, records, want []string }{
		"only IPv4 is open":          {[]string{a4, b4}, []string{a4, b4, a6, b6}, nil},
		"only IPv6 is open":          {[]string{a6, b6}, []string{a4, b4, a6, b6}, nil},
		"a replica is cut off":       {[]string{a4, b4}, []string{a4, b4, c4, a6, b6, c6}, []string{c4}},
		"a deploy adds IPv6":         {[]string{a4, b4}, []string{a4, b4, b6}, nil},
		"cut off during that deploy": {[]string{a4, b4}, []string{a4, b4, c4, c6}, []string{c4}},
		"DNS has only AAAA records":  {[]string{a4}, []string{c6}, []string{c6}},
		"most records are AAAA":      {[]string{a4}, []string{a4, b6, c6}, []string{b6, c6}},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(env *testNetwork) {
				dns := &fakeResolver{}
				dns.set("pods", tc.records...)
				for i, ip := range tc.nodes {
					env.startWithConfig(ip, uint64(i+1), Config{Join: []string{"dns+pods:7946"}, resolver: dns})
				}
				time.Sleep(3 * rejoinTime)

				var want []string
				for _, ip := range tc.want {
					want = append(want, net.JoinHostPort(ip, "7946"))
				}
				for _, n := range env.nodes {
					if got := n.Diagnose().Unreachable; !slices.Equal(got, want) {
						env.Errorf("%s lists %v as unreachable, want %v", n.ip, got, want)
					}
				}
			})
		})
	}
}

// Each step of a rolling deploy changes the seed's records, and the two kinds need not change together.
// That must neither list a running replica, nor restart the minute of one that is cut off.
func TestUnreachableDuringDualStackDeploy(t *testing.T) {
	testkit.Long(t)
	withNetwork(t, func(env *testNetwork) {
		dns := &fakeResolver{}
		cfg := Config{Join: []string{"dns+pods:7946"}, resolver: dns}
		const lasting = "10.0.0.1 fd00::1 10.0.0.9 fd00::9" // the second replica is cut off
		publish := func(hosts4, hosts6 string) {
			records := strings.Fields(lasting)
			for _, host := range hosts4 {
				records = append(records, "10.0.0."+string(host))
			}
			for _, host := range hosts6 {
				records = append(records, "fd00::"+string(host))
			}
			dns.set("pods", records...)
		}
		publish("2", "2")
		a := env.startWithConfig("10.0.0.1", idA, cfg)
		old := env.startWithConfig("10.0.0.2", idB, cfg)
		time.Sleep(2 * rejoinTime)

		watch := func(d time.Duration) {
			env.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				if got := a.Diagnose().Unreachable; !slices.Equal(got, []string{"10.0.0.9:7946"}) {
					env.Fatalf("got %v as unreachable, want only the replica that is cut off", got)
				}
			}
		}
		env.startWithConfig("10.0.0.3", idC, cfg)
		publish("23", "2")
		watch(2 * rejoinTime)
		publish("23", "23")
		watch(rejoinTime)
		old.Close(env.Context())
		publish("3", "23")
		watch(rejoinTime / 3)
		publish("3", "3")
		watch(2 * rejoinTime)
	})
}
