package cluster

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// withAndWithoutKey runs f in two subtests, one for a plaintext cluster and one for an encrypted cluster.
func withAndWithoutKey(t *testing.T, f func(r *testNetwork)) {
	for name, keys := range map[string][][]byte{"plaintext": nil, "encrypted": {clusterKey(1)}} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(r *testNetwork) {
				r.keys = keys
				f(r)
			})
		})
	}
}

// serve runs server on the gossip port of ip until the test ends. It then waits for server to
// return, because time stops when the test does, and a sleeping server would never wake.
func (r *testNetwork) serve(ip string, server func(net.Listener)) {
	ln, err := r.net.Host(ip).Listen(":7946")
	if err != nil {
		r.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { server(ln) })
	r.Cleanup(func() {
		ln.Close()
		running.Wait()
	})
}

// replyAndClose answers the start of every stream with reply.
func replyAndClose(ln net.Listener, reply string) {
	for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
		time.Sleep(time.Millisecond)
		conn.Read(make([]byte, 4096))
		conn.Write([]byte(reply))
		conn.Close()
	}
}

// startWithDNSSeed opens node 1, whose seed is the name "pods" in dns.
func (r *testNetwork) startWithDNSSeed(dns *fakeResolver) *node {
	n := &node{host: r.net.Host("10.0.0.1"), ip: "10.0.0.1", log: &logBuffer{}}
	return r.open(n, Config{
		Name: "a", Incarnation: 1, Label: "test", Join: []string{"dns+pods:7946"}, Resolver: dns, Keys: r.keys,
		Transport: n.host, Logger: n.log.logger(), Change: n.recordEvent,
	})
}

// checkWarnings checks that n has logged exactly want warnings, and that each contains all the words.
func (r *testNetwork) checkWarnings(n *node, want int, words ...string) {
	r.Helper()
	if n.log.warnings() != want || n.log.warnings(words...) != want {
		r.Errorf("want %d warnings with %q, got:\n%s", want, words, n.log)
	}
}

// If a seed's port serves another protocol, the warning and SeedFailure say so.
func TestSeedOnAnotherPort(t *testing.T) {
	for want, serve := range map[string]func(net.Listener){
		"an HTTP port":     func(ln net.Listener) { http.Serve(ln, http.NotFoundHandler()) },
		"another protocol": func(ln net.Listener) { replyAndClose(ln, "\x00\x00\x00\x04\x00\x00\x00\x00\x00") }, // as gRPC does
	} {
		withAndWithoutKey(t, func(r *testNetwork) {
			r.serve("10.0.0.2", serve)
			dns := &fakeResolver{}
			dns.set("pods", "10.0.0.2", "10.0.0.3", "10.0.0.4") // silent addresses must not hide the cause
			a := r.startWithDNSSeed(dns)
			time.Sleep(dialTimeout + time.Second)
			r.checkWarnings(a, 1, "wrong port", want, "10.0.0.2:7946")
			if got := a.SeedFailure(); !strings.Contains(got, want) || strings.Contains(got, "TLS") {
				r.Errorf("got the failure %q, want %q", got, want)
			}
		})
	}
}

// A seed that closes the stream without a response, as a stopping node does, has not rejected this node.
func TestStoppingSeedIsNoRejection(t *testing.T) {
	withAndWithoutKey(t, func(r *testNetwork) {
		r.serve("10.0.0.2", func(ln net.Listener) { replyAndClose(ln, "") })
		a := r.start("a", "10.0.0.1", 1, "10.0.0.2")
		time.Sleep(5 * time.Second)
		r.checkWarnings(a, 0)
		if got := a.Diagnose().Rejection; got != "" || strings.Contains(a.SeedFailure(), "label") {
			r.Errorf("got the rejection %q and the failure %q, want no rejection and no mention of the label", got, a.SeedFailure())
		}
	})
}

func TestPeerThatStopsBeforeItsPreambleCausesNoWarning(t *testing.T) {
	withNetwork(t, func(r *testNetwork) {
		r.keys = [][]byte{clusterKey(1)}
		a, b := r.start("a", "10.0.0.1", 1), r.start("b", "10.0.0.2", 2)
		conn, err := b.host.Dial(r.Context(), a.Addr())
		if err != nil {
			r.Fatal(err)
		}
		if _, err := b.wire.links.dial(conn, tlsLinkByte); err != nil {
			r.Fatal(err)
		}
		conn.Close()
		time.Sleep(time.Second)
		r.checkWarnings(a, 0)
	})
}

func TestSilentSeedIsAWarningOnlyIfItLasts(t *testing.T) {
	for name, tt := range map[string]struct {
		listed []string      // the addresses of the seed's name
		member bool          // whether another node joins this one
		quiet  time.Duration // how long there must be no warning
	}{
		"no such name":           {listed: nil, member: false, quiet: 46 * time.Second},
		"no such name, a member": {listed: nil, member: true, quiet: 46 * time.Second},
		"stale answer":           {listed: []string{"10.0.0.9"}, member: false, quiet: 46 * time.Second},
		"stale answer, a member": {listed: []string{"10.0.0.9"}, member: true, quiet: 295 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			if tt.quiet > time.Minute {
				testkit.Sweep(t)
			}
			withNetwork(t, func(r *testNetwork) {
				dns := &fakeResolver{}
				dns.set("pods", tt.listed...)
				a := r.startWithDNSSeed(dns)
				if tt.member {
					r.start("b", "10.0.0.2", 2, a.ip)
				}
				time.Sleep(tt.quiet)
				r.checkWarnings(a, 0)
				time.Sleep(15 * time.Second)
				r.checkWarnings(a, 1, "dns+pods")
			})
		})
	}
}

// Two short outages of a seed do not count as one long outage, which would be a warning. Between them the
// seed joins this node, so no attempt to join the seed ever succeeds.
func TestSeedOutagesDoNotAddUp(t *testing.T) {
	testkit.Sweep(t)
	withNetwork(t, func(r *testNetwork) {
		r.net.Host("10.0.0.2")
		a := r.start("a", "10.0.0.1", 1, "10.0.0.2")
		time.Sleep(5 * time.Second)
		b := r.start("b", "10.0.0.2", 2, a.ip)
		time.Sleep(5 * time.Minute)
		b.Close(r.Context())
		time.Sleep(90 * time.Second)
		r.checkWarnings(a, 0)
	})
}
