//go:build unix

package strict_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// functionTimeout is the StrictTimeout of a function. The default would fail on a busy machine.
const functionTimeout = time.Second

// TestFunctionProcess is the process of a function. It answers each line with the source of one take.
func TestFunctionProcess(t *testing.T) {
	url := os.Getenv("STINT_TEST_FUNCTION")
	if url == "" {
		t.Skip("other tests start it")
	}
	n := openNode(t, stint.Config{Strict: openStore(t, url, ""), StrictTimeout: functionTimeout})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(n.Allow(key, daily).Source, n.Stats().Strict.Away)
	}
}

// A function is a process that runs only while it answers a request.
type function struct {
	process *os.Process
	in      io.Writer
	out     *bufio.Reader
}

func startFunction(t *testing.T, url string) *function {
	cmd := exec.Command(os.Args[0], "-test.run=^TestFunctionProcess$")
	cmd.Env = append(os.Environ(), "STINT_TEST_FUNCTION="+url)
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	f := &function{cmd.Process, in, bufio.NewReader(out)}
	testkit.Eventually(t, patience, "the function uses Redis", func() bool { return f.invoke() == byRedis })
	return f
}

const byRedis = "strict false"

func (f *function) invoke() string {
	fmt.Fprintln(f.in)
	f.process.Signal(syscall.SIGCONT)
	defer f.process.Signal(syscall.SIGSTOP)
	line, err := f.out.ReadString('\n')
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(line)
}

// invokeAll starts functions, and invokes each several times, after pause has returned.
func invokeAll(t *testing.T, url string, functions, times int, pause func()) {
	all := make([]*function, functions)
	for i := range all {
		all[i] = startFunction(t, url)
	}
	for round := range times {
		pause()
		for i, f := range all {
			if got := f.invoke(); got != byRedis {
				t.Errorf("request %d of function %d: got %q, want a decision by Redis", round, i, got)
			}
		}
	}
}

func TestFreezeOutlastsIdleTimeout(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := redistest.Start(t, "--timeout", "1")
	invokeAll(t, r.URL(), testkit.Size(2, 10, 10), testkit.Size(1, 3, 5), func() { time.Sleep(2600 * time.Millisecond) })
}

// A NAT gateway forgets an idle connection without telling either end.
func TestFreezeOutlastsGateway(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := redistest.Start(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var generation atomic.Int64
	var relays sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		relays.Wait()
	})
	relay := func(to, from net.Conn, born int64) {
		defer to.Close()
		for buf := make([]byte, 1<<16); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			if generation.Load() == born {
				to.Write(buf[:n])
			}
		}
	}
	relays.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", r.Addr())
			if err != nil {
				t.Error(err)
				return
			}
			born := generation.Load()
			relays.Go(func() { relay(server, client, born) })
			relays.Go(func() { relay(client, server, born) })
		}
	})
	invokeAll(t, "redis://"+listener.Addr().String(), 1, testkit.Size(2, 3, 3), func() {
		time.Sleep(1500 * time.Millisecond)
		generation.Add(1)
	})
}

func TestFreezeWithOpenCircuit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := redistest.Start(t)
	f := startFunction(t, r.URL())
	for range testkit.Size(1, 3, 3) {
		r.Kill()
		testkit.Eventually(t, patience, "the circuit opens", func() bool { return f.invoke() == "fallback true" })
		r.Restart()
		time.Sleep(2200 * time.Millisecond)
		if got := f.invoke(); got != byRedis {
			t.Errorf("got %q after Redis has recovered, want a decision by Redis", got)
		}
	}
}
