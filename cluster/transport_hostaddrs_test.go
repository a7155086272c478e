package cluster

import (
	"net/netip"
	"strings"
	"testing"
)

// fakeMachine has the interfaces "name=ip …" and routes to three targets.
func fakeMachine(interfaces string) machine {
	routes := map[string]string{"192.0.2.9:1": "192.0.2.1", "[fd00::9]:1": "fd00::1", "127.0.0.1:1": "127.0.0.1"} // target: source address
	m := machine{source: func(target string) netip.Addr {
		ip, _ := netip.ParseAddr(routes[target])
		return ip
	}}
	for field := range strings.FieldsSeq(interfaces) {
		name, ip, _ := strings.Cut(field, "=")
		m.addrs = append(m.addrs, interfaceAddr{name, netip.MustParseAddr(ip)})
	}
	return m
}

// By default a node advertises the source address of its route to a seed. Without such a route, it prefers a
// private address, then a public one, then a container bridge's, and finally loopback.
func TestDefaultAddress(t *testing.T) {
	dns := &fakeResolver{}
	dns.set("dual", "fd00::9", "192.0.2.9")
	const all = "docker0=172.17.0.1 eth0=192.0.2.1 eth1=fd00::1 eth1=10.0.0.1"
	for _, tt := range []struct{ interfaces, seeds, want string }{
		{all, "192.0.2.9:1", "192.0.2.1"},
		{all, "dns+dual:1", "192.0.2.1"},
		{all, "unknown:1 127.0.0.1:1 198.51.100.1:1 [fd00::9]:1", "fd00::1"},
		{all, "unknown:1", "10.0.0.1"},
		{"docker0=172.17.0.1 eth0=192.0.2.1", "", "192.0.2.1"},
		{"docker0=172.17.0.1", "", "172.17.0.1"},
		{"eth0=fe80::1", "", "127.0.0.1"},
	} {
		if got := fakeMachine(tt.interfaces).defaultAddress(dns, strings.Fields(tt.seeds)); got.String() != tt.want {
			t.Errorf("interfaces %q, seeds %q: got %v, want %s", tt.interfaces, tt.seeds, got, tt.want)
		}
	}
}

// Without a route to a seed, the address of the host's name decides between equally good interfaces.
func TestDefaultAddressPrefersHostName(t *testing.T) {
	const swarm = "lo=127.0.0.1 eth0=10.0.0.5 eth1=172.18.0.5 eth2=10.0.1.5 docker0=172.17.0.1"
	for _, tt := range []struct {
		interfaces, seeds, hostNameIP, want string
		lookups                             int
	}{
		{interfaces: swarm, hostNameIP: "10.0.1.5", want: "10.0.1.5", lookups: 1},
		{interfaces: swarm, hostNameIP: "::ffff:10.0.1.5", want: "10.0.1.5", lookups: 1},
		{interfaces: swarm, hostNameIP: "127.0.0.1", want: "10.0.0.5", lookups: 1},
		{interfaces: swarm, hostNameIP: "10.0.1.6", want: "10.0.0.5", lookups: 1},
		{interfaces: swarm, hostNameIP: "172.17.0.1", want: "10.0.0.5", lookups: 1},
		{interfaces: swarm, seeds: "192.0.2.9:1", hostNameIP: "10.0.1.5", want: "192.0.2.1"},
		{interfaces: "eth0=10.0.0.5 eth0=fd00::1", hostNameIP: "fd00::1", want: "10.0.0.5"},
		{interfaces: "lo=127.0.0.1 eth0=fe80::1", hostNameIP: "fe80::1", want: "127.0.0.1"},
	} {
		m, dns := fakeMachine(tt.interfaces), &fakeResolver{}
		m.name = "task"
		dns.set(m.name, tt.hostNameIP)
		if got := m.defaultAddress(dns, strings.Fields(tt.seeds)); got.String() != tt.want || dns.lookups != tt.lookups {
			t.Errorf("%+v: got %v after %d lookups, want %s after %d", tt, got, dns.lookups, tt.want, tt.lookups)
		}
	}
}

// A target is this node if it is the advertised address, or an address and port on which the node listens.
func TestIsSelf(t *testing.T) {
	for _, tt := range []struct {
		bound, target string
		want          bool
	}{
		{"[::]:1", "192.0.2.1:5", true},
		{"[::]:1", "127.0.0.1:1", true},
		{"[::]:1", "10.0.0.1:1", true},
		{"[::]:1", "10.0.0.1:2", false},
		{"[::]:1", "10.0.0.2:1", false},
		{"127.0.0.1:1", "127.0.0.1:1", true},
		{"127.0.0.1:1", "127.0.0.2:1", false},
	} {
		c := Cluster{self: Member{Addr: "192.0.2.1:5"}, bound: netip.MustParseAddrPort(tt.bound), machine: fakeMachine("eth0=10.0.0.1")}
		if got := c.isSelf(tt.target); got != tt.want {
			t.Errorf("bound to %s: isSelf(%s) = %v, want %v", tt.bound, tt.target, got, tt.want)
		}
	}
}
