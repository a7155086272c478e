//go:build unix

package goredis

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// An idleCase is a way to lose idle connections.
type idleCase struct {
	Client string
	Kind   topology
	TLS    bool
	Drop   string // by the server's "timeout", or by a gateway: "close", "reset" or "silence"
	Pause  string // "quiet", "trickle" or "freeze"
}

// An idleService configures TestIdleProcess.
type idleService struct {
	idleCase
	Addr, CertDir string
}

// timeout returns the service's StrictTimeout. The default would fail on a busy machine, so only a soak uses it.
func (c idleCase) timeout() time.Duration {
	patient := 30 * time.Second // go-redis still gives each reply only its default of five
	if c.Drop == "silence" {
		patient = 5 * time.Second // only the timeout reveals such a drop, so the test has to wait for it
	}
	return testkit.Size(patient, patient, 50*time.Millisecond)
}

const burstKeys = 10

var oncePerDay = stint.PerDay(1).WithName("once").WithMode(stint.Strict)

// burst takes from each of the first keys at once, and returns how many takes Redis has denied.
func burst(n *stint.Node, keys int) int {
	var denied atomic.Int64
	var takes sync.WaitGroup
	for i := range keys {
		takes.Go(func() {
			switch d := n.Allow(strconv.Itoa(i), oncePerDay); {
			case d.Source != stint.SourceStrict:
				fmt.Fprintf(os.Stderr, "Redis did not decide key %d: %+v\n", i, d)
			case !d.OK:
				denied.Add(1)
			}
		})
	}
	takes.Wait()
	return int(denied.Load())
}

// TestIdleProcess is a service. It answers each number on its input with the result of such a burst.
func TestIdleProcess(t *testing.T) {
	var s idleService
	if json.Unmarshal([]byte(os.Getenv("STINT_TEST_IDLE")), &s) != nil {
		t.Skip("other tests start it")
	}
	e := endpoint{kind: s.Kind, addrs: []string{s.Addr}}
	if s.TLS {
		e.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		e.tls.RootCAs.AddCert(certificateIn(t, s.CertDir).Leaf)
	}
	n := openNode(t, stint.Config{Strict: bothClients[s.Client](t, e), StrictTimeout: s.timeout()})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		keys, _ := strconv.Atoi(lines.Text())
		fmt.Println(burst(n, keys))
	}
}

func certificateIn(t *testing.T, dir string) tls.Certificate {
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func TestIdleConnections(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	cases := []idleCase{
		{"go-redis", oneServer, true, "timeout", "trickle"},
		{"go-redis", oneServer, true, "silence", "freeze"},
		{"go-redis", inCluster, true, "reset", "trickle"},
		{"Open", oneServer, true, "timeout", "freeze"},
		// The sweep adds:
		{"go-redis", oneServer, true, "timeout", "quiet"},
		{"go-redis", oneServer, true, "timeout", "freeze"},
		{"go-redis", oneServer, false, "silence", "trickle"},
		{"go-redis", oneServer, false, "reset", "quiet"},
		{"go-redis", inCluster, true, "close", "freeze"},
		{"go-redis", withSentinel, true, "close", "trickle"},
		{"go-redis", withSentinel, true, "reset", "freeze"},
		{"Open", oneServer, true, "timeout", "quiet"},
		{"Open", inCluster, true, "silence", "freeze"},
		{"Open", withSentinel, true, "close", "freeze"},
	}
	named := make(map[string]idleCase)
	for _, c := range cases[:testkit.Size(4, len(cases), len(cases))] {
		named[fmt.Sprintf("%s%s,%s,%s", c.Client, c.Kind, c.Drop, c.Pause)] = c
	}
	together(t, named, func(t *testing.T, c idleCase) {
		s := &idleService{idleCase: c, CertDir: t.TempDir()}
		primary, gate := s.startRedis(t)
		process, burst := s.start(t)
		testkit.Eventually(t, time.Minute, "the keys are exhausted", func() bool { return burst(burstKeys) == burstKeys })
		primary.Do("CONFIG", "SET", "hz", "500") // or CLIENT PAUSE lasts up to 100 ms longer
		pause := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
				if c.Pause == "trickle" && burst(1) != 1 {
					t.Error("Redis did not deny a take of the trickle")
				}
			}
		}
		// A stall can leave nothing to drop: a late burst needs no spare connections, and a late reply to a
		// ping makes the adapter replace them all.
		testkit.Eventually(t, time.Minute, "an idle connection is dropped", func() bool {
			primary.Do("CLIENT", "PAUSE", testkit.Size("200", "200", "5")) // each take needs a connection of its own
			burst(burstKeys)
			primary.Do("PING") // waits for the end of CLIENT PAUSE
			if c.Pause == "freeze" {
				process.Signal(syscall.SIGSTOP)
			}
			// After five seconds in all, go-redis would notice a closed connection by itself.
			pause(2200 * time.Millisecond)
			betweenTakes := time.Now() // the service has read their replies, however late
			pause(time.Second)
			return gate == nil || gate.dropUnusedSince(betweenTakes) > 0
		})
		if denied := burst(burstKeys); denied != burstKeys {
			t.Errorf("Redis denied %d of %d exhausted keys", denied, burstKeys)
		}
	})
}

// start starts the service, and returns a function that thaws it and makes it call burst.
func (s *idleService) start(t *testing.T) (*os.Process, func(keys int) int) {
	config, _ := json.Marshal(s)
	cmd := exec.Command(os.Args[0], "-test.run=^TestIdleProcess$")
	cmd.Env = append(os.Environ(), "STINT_TEST_IDLE="+string(config))
	cmd.Stderr = t.Output()
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return cmd.Process, func(keys int) (denied int) {
		fmt.Fprintln(in, keys)
		cmd.Process.Signal(syscall.SIGCONT)
		if _, err := fmt.Fscanln(out, &denied); err != nil {
			t.Fatal(err)
		}
		return denied
	}
}

// startRedis starts the servers and sets s.Addr. The gateway is nil if the server drops connections itself.
func (s *idleService) startRedis(t *testing.T) (*redistest.Server, *gateway) {
	_, certified := redistest.Certify(t, s.CertDir, "127.0.0.1")
	acl, port := documentedACL(t, s.Kind), strconv.Itoa(testkit.FreePort(t))
	s.Addr = "127.0.0.1:" + port
	if s.Drop == "timeout" {
		return redistest.Start(t, append(append(acl, certified...), "--tls-port", port, "--tls-auth-clients", "no", "--timeout", "2")...), nil
	}
	g := &gateway{drop: s.Drop, tls: &tls.Config{Certificates: []tls.Certificate{certificateIn(t, s.CertDir)}}}
	t.Cleanup(g.relays.Wait) // after the servers have ended
	var primary *redistest.Server
	switch s.Kind {
	case oneServer:
		primary = redistest.Start(t, acl...)
	case inCluster:
		primary = redistest.Start(t, append(acl, "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1", "--cluster-announce-port", port)...)
		add := []string{"CLUSTER", "ADDSLOTS"}
		for slot := range 16384 {
			add = append(add, strconv.Itoa(slot))
		}
		primary.Do(add...)
		testkit.Eventually(t, time.Minute, "the cluster is up", func() bool { return primary.Info("cluster_state", "CLUSTER", "INFO") == "ok" })
	case withSentinel:
		group := redistest.StartSentinel(t, acl...)
		for _, sentinel := range group.Sentinels {
			sentinel.Do("SENTINEL", "REMOVE", redistest.SentinelName)
		}
		group.Sentinels[0].Do("SENTINEL", "MONITOR", redistest.SentinelName, "127.0.0.1", port, "2")
		primary, s.Addr = group.Primary, testkit.Loopback(testkit.FreePort(t))
		g.forward(t, s.Addr, group.Sentinels[0].Addr())
	}
	g.forward(t, "127.0.0.1:"+port, primary.Addr())
	return primary, g
}

// A gateway relays connections, and terminates TLS for the clients that use it.
type gateway struct {
	drop   string
	tls    *tls.Config
	flows  sync.Map // the keys are *flow
	relays sync.WaitGroup
}

// A flow is a client's connection to a gateway.
type flow struct {
	net.Conn
	in      *bufio.Reader
	drop    string
	usedAt  atomic.Int64 // Unix ns of the last traffic in either direction
	dropped atomic.Bool
}

func (f *flow) Write(b []byte) (int, error) {
	f.usedAt.Store(time.Now().UnixNano())
	return f.Conn.Write(b)
}

func (f *flow) Read(b []byte) (int, error) {
	n, err := f.in.Read(b)
	f.usedAt.Store(time.Now().UnixNano())
	if !f.dropped.Load() {
		return n, err
	}
	if f.drop == "silence" {
		io.Copy(io.Discard, f.in)
	}
	f.Conn.(*net.TCPConn).SetLinger(0)
	f.Close()
	return 0, io.EOF
}

func (g *gateway) forward(t *testing.T, from, to string) {
	listener, err := net.Listen("tcp", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	g.relays.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			g.relays.Go(func() { g.relay(&flow{Conn: c, in: bufio.NewReader(c), drop: g.drop}, to) })
		}
	})
}

func (g *gateway) relay(f *flow, to string) {
	defer f.Close()
	f.usedAt.Store(time.Now().UnixNano())
	g.flows.Store(f, nil)
	defer g.flows.Delete(f)
	const tlsHandshake = 22
	var client net.Conn = f
	if first, err := f.in.Peek(1); err == nil && first[0] == tlsHandshake {
		client = tls.Server(f, g.tls)
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	g.relays.Go(func() {
		io.Copy(server, client)
		server.Close()
	})
	io.Copy(client, server)
}

// dropUnusedSince drops the connections that have had no traffic since at, and returns their number.
func (g *gateway) dropUnusedSince(at time.Time) (dropped int) {
	for key := range g.flows.Range {
		if f := key.(*flow); f.usedAt.Load() < at.UnixNano() {
			dropped++
			f.dropped.Store(true)
			if g.drop == "close" {
				f.Close()
			}
		}
	}
	return dropped
}
