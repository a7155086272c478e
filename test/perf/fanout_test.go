//go:build linux

package perf_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// These environment variables make the test binary run the peers of BenchmarkFanOut. They
// give the sender's address and enable encryption.
const (
	fanOutPeers     = "STINT_FAN_OUT_PEERS_OF"
	fanOutEncrypted = "STINT_FAN_OUT_ENCRYPTED"
)

const (
	peersOfFanOut    = 9
	intervalOfFanOut = 50 * time.Millisecond
	gracePeriod      = 11 * time.Second // slightly more than gossip.Config.Grace
)

func TestMain(m *testing.M) {
	if addr := os.Getenv(fanOutPeers); addr != "" {
		runPeers(addr, os.Getenv(fanOutEncrypted) != "")
		return
	}
	if addr := os.Getenv(joinerEnv); addr != "" {
		runJoiner(addr)
		return
	}
	if settings := os.Getenv(replicaEnv); settings != "" {
		runReplica(strings.Split(settings, ";"))
		return
	}
	os.Exit(m.Run())
}

// BenchmarkFanOut measures the CPU cost of replicating 10,000 of 100,000 keys every 50 ms to
// nine peers on loopback. One operation is half a second in plaintext and half a second with
// TLS. The peers run in a child process so that their CPU time is separate.
//
// Results are percentages of one core: the sender without its takes, and a ninth of the
// peers' process. The encrypted/plaintext ratios are medians. They are valid only if an
// operation takes about a second and no link reconnects.
//
// Timing starts after the startup grace period, during which a node retains its log for late
// joiners at about 50 % more CPU.
func BenchmarkFanOut(b *testing.B) {
	opened := time.Now()
	plaintext, encrypted := openFanOut(b, false), openFanOut(b, true)
	time.Sleep(time.Until(opened.Add(gracePeriod)))
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var sending, receiving []float64
	for b.Loop() {
		sent, received := plaintext.turn(b)
		sentEncrypted, receivedEncrypted := encrypted.turn(b)
		sending = append(sending, float64(sentEncrypted)/float64(sent))
		receiving = append(receiving, float64(receivedEncrypted)/float64(received))
	}
	b.ReportMetric(median(sending), "encrypted/plaintext-sender")
	b.ReportMetric(median(receiving), "encrypted/plaintext-receiver")
	plaintext.report(b, "")
	encrypted.report(b, "-encrypted")
}

func median(of []float64) float64 {
	slices.Sort(of)
	return of[len(of)/2]
}

// fanOut holds one sender and its accumulated CPU times.
type fanOut struct {
	node                   *stint.Node
	limiter                *stint.Limiter
	keys                   []string
	peers                  func() time.Duration // CPU time of their process
	next, intervals        int
	sent, received, taking time.Duration
}

func openFanOut(b *testing.B, encrypted bool) *fanOut {
	const keys = 100_000
	n, err := stint.Open(fanOutConfig("sender", encrypted))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { n.Close(nodetest.Canceled()) })
	f := &fanOut{node: n, limiter: n.Limiter(stint.PerDay(1_000_000).WithName("user")), keys: make([]string, keys)}
	for i := range f.keys {
		f.keys[i] = fmt.Sprint("user:", i)
	}
	f.peers = startPeers(b, n.Addr(), encrypted)
	f.peers()
	return f
}

// turn takes for half a second, waits for acknowledgements, and returns the CPU time of the
// sender and the receivers.
func (f *fanOut) turn(b *testing.B) (sent, received time.Duration) {
	const entries, turn = 10_000, 10
	sent, received = cpuTime(syscall.RUSAGE_SELF), f.peers()
	tick := time.NewTicker(intervalOfFanOut)
	defer tick.Stop()
	taking := time.Duration(0)
	for range turn {
		start := cpuTime(syscall.RUSAGE_THREAD)
		for range entries {
			f.limiter.Allow(f.keys[f.next])
			f.next = (f.next + 1) % len(f.keys)
		}
		taking += cpuTime(syscall.RUSAGE_THREAD) - start
		<-tick.C
	}
	<-tick.C // lets the last takes be flushed
	testkit.Await(b, 10*time.Second, "all writes are acknowledged", func() bool { return nodetest.InSync(f.node) })
	sent, received = cpuTime(syscall.RUSAGE_SELF)-sent-taking, f.peers()-received
	f.intervals += turn
	f.sent, f.received, f.taking = f.sent+sent, f.received+received, f.taking+taking
	return sent, received
}

func (f *fanOut) report(b *testing.B, kind string) {
	percent := func(d time.Duration) float64 {
		return 100 * float64(d) / float64(time.Duration(f.intervals)*intervalOfFanOut)
	}
	b.ReportMetric(percent(f.sent), "%sender"+kind)
	b.ReportMetric(percent(f.received)/peersOfFanOut, "%receiver"+kind)
	b.ReportMetric(percent(f.taking), "%takes"+kind)
	redials := int64(0)
	for _, m := range f.node.Members() {
		redials += m.Reconnects
	}
	b.ReportMetric(float64(redials), "redials"+kind)
}

func fanOutConfig(name string, encrypted bool) stint.Config {
	cfg := stint.Config{Name: name, Bind: "127.0.0.1:0", Logger: quiet, SyncInterval: intervalOfFanOut}
	if encrypted {
		cfg.ClusterKeys = [][]byte{bytes.Repeat([]byte{7}, 32)}
	}
	return cfg
}

// startPeers runs the peers in a child process. The returned function waits for the cluster
// to form and returns that process's CPU time.
func startPeers(b *testing.B, addr string, encrypted bool) func() time.Duration {
	b.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), fanOutPeers+"="+addr)
	if encrypted {
		cmd.Env = append(cmd.Env, fanOutEncrypted+"=1")
	}
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		in.Close()
		cmd.Wait()
	})
	lines := bufio.NewReader(out)
	return func() (cpu time.Duration) {
		fmt.Fprintln(in, "?")
		line, err := lines.ReadString('\n')
		if err == nil {
			cpu, err = time.ParseDuration(strings.TrimSpace(line))
		}
		if err != nil {
			b.Fatalf("asking the peers: %v", err)
		}
		return cpu
	}
}

// runPeers is the child process. Once the cluster has formed, it answers each input line
// with its CPU time.
func runPeers(addr string, encrypted bool) {
	var nodes []*stint.Node
	for i := range peersOfFanOut {
		cfg := fanOutConfig(fmt.Sprint("peer-", i), encrypted)
		cfg.Join = []string{addr}
		n, err := stint.Open(cfg)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		defer n.Close(nodetest.Canceled())
		nodes = append(nodes, n)
	}
	asked := bufio.NewReader(os.Stdin)
	for {
		if _, err := asked.ReadString('\n'); err != nil {
			if err != io.EOF {
				fmt.Fprintln(os.Stderr, err)
			}
			return
		}
		for _, n := range nodes {
			for n.Stats().Nodes <= peersOfFanOut {
				if err := n.Ready(context.Background()); err != nil {
					return
				}
				runtime.Gosched()
			}
		}
		fmt.Println(cpuTime(syscall.RUSAGE_SELF))
	}
}

// cpuTime returns the CPU time of this process or thread.
func cpuTime(who int) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(who, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
