//go:build linux

package perf_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/engine/capacity"
	"github.com/stint-go/stint/internal/testkit"
)

// replicaEnv makes the test binary run a replica. It has the quota, the size of a pretended cgroup
// and a seed, separated by semicolons.
const replicaEnv = "STINT_TEST_REPLICA"

// Three replicas with default settings serve 100 customers while one-off callers arrive. One replica
// crashes, and another is then replaced. Only a soak has the full size.
func TestScanFitsInMemory(t *testing.T) {
	testkit.Sweep(t)
	if testkit.Race() {
		t.Skip("the race detector multiplies memory use")
	}
	daily := "1000/day calendar=day zone=" + testkit.StableZone()
	type scenario struct {
		name, quota, goLimit string
		mib, callers, paid   int
	}
	for _, c := range testkit.Size(nil, []scenario{{"small", daily, "36MiB", 56, 240_000, 20_000}}, []scenario{
		{"free", daily, "100MiB", 128, 2_000_000, 0},
		{"paid", daily, "100MiB", 128, 700_000, 200_000},
		{"log", "1000/day algorithm=sliding-log", "100MiB", 128, 600_000, 0},
		{"cgroup", daily, "off", 128, 400_000, 150_000},
	}) {
		t.Run(c.name, func(t *testing.T) {
			start := func(seed string) *replicaProcess {
				return startReplica(t, c.mib, "GOMEMLIMIT="+c.goLimit, fmt.Sprintf("%s=%s;%d;%s", replicaEnv, c.quota, c.mib, seed))
			}
			first := start("")
			live := []*replicaProcess{first, start(first.addr), start(first.addr)}
			const rounds, customers = 40, 100
			for round := range rounds {
				switch round {
				case 2:
					awaitUsage(t, live, customers, round) // a crash loses unsent usage
					live[2].stop(true)
					live = live[:2]
				case rounds - 4:
					next := start(first.addr)
					first.stop(false)
					live[0] = next
				}
				for i := range customers {
					if got := live[(i+round)%len(live)].call([]string{"free", "pro"}[i%2], i, i+1); got != "1" {
						t.Errorf("customer %d was denied in round %d", i, round)
					}
				}
				var scans sync.WaitGroup
				for i, p := range live[:2] {
					each, plan := c.callers/rounds/2, "free"
					from := customers + (2*round+i)*each
					if from < c.paid {
						plan = "pro"
					}
					scans.Go(func() {
						if got := p.call(plan, from, from+each); got != strconv.Itoa(each) {
							t.Errorf("%s of %d new callers were served in round %d", got, each, round)
						}
					})
				}
				scans.Wait()
			}
			awaitUsage(t, live, customers, rounds)
			for _, p := range live {
				p.stop(true)
			}
		})
	}
}

func awaitUsage(t *testing.T, replicas []*replicaProcess, customers, each int) {
	t.Helper()
	want := fmt.Sprint(map[int]int{each: customers})
	for _, p := range replicas {
		if !testkit.Poll(20*time.Second, func() bool { return p.call("usage", 0, customers) == want }) {
			t.Errorf("customers by usage: got %s, want %s", p.call("usage", 0, customers), want)
		}
	}
}

type replicaProcess struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     io.Writer
	out    *bufio.Scanner
	addr   string
	maxMiB int
}

func startReplica(t *testing.T, maxMiB int, env ...string) *replicaProcess {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = env, t.Output()
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	p := &replicaProcess{t: t, cmd: cmd, in: in, out: bufio.NewScanner(out), maxMiB: maxMiB}
	p.addr = p.call("addr", 0, 0)
	return p
}

// call runs a command of runReplica on the callers [from, to).
func (p *replicaProcess) call(command string, from, to int) string {
	fmt.Fprintln(p.in, command, from, to)
	p.out.Scan()
	return p.out.Text()
}

// stop ends the process and checks its peak memory.
func (p *replicaProcess) stop(crash bool) {
	if !crash {
		p.t.Log("Close:", p.call("close", 0, 0))
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	p.cmd.Process.Kill()
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, err := fmt.Sscan(peak, &kib)
	p.t.Logf("peak RSS: %d MiB", kib>>10)
	if err != nil || kib>>10 >= p.maxMiB {
		p.t.Errorf("want a peak below %d MiB (error: %v)", p.maxMiB, err)
	}
}

// runReplica runs the client, user and quota rules of docs/guide.md, on commands from its input.
func runReplica(settings []string) {
	cfg := stint.Config{Bind: "127.0.0.1:0", Join: strings.Fields(settings[2]), ClusterKeys: [][]byte{[]byte(strings.Repeat("key!", 8))}, Logger: slog.Default()}
	memory := capacity.Read()
	if memory.GoLimit == capacity.Unlimited { // Open gets the GOMEMLIMIT that has the cgroup's capacities
		inCgroup := memory
		inCgroup.CgroupLimit = orExit(strconv.ParseInt(settings[1], 10, 64)) << 20
		equal := memory
		for equal.GoLimit = 0; (capacity.Sizes{}).Fit(equal).Keys < (capacity.Sizes{}).Fit(inCgroup).Keys; {
			equal.GoLimit += 1 << 20
		}
		debug.SetMemoryLimit(equal.GoLimit)
	}
	ctx, node := context.Background(), orExit(stint.Open(cfg))
	debug.SetMemoryLimit(memory.GoLimit)
	free := orExit(stint.ParseLimit(settings[0])).WithName("quota")
	plans := map[string]stint.Limit{"free": free, "pro": stint.PerDay(100_000)}
	var command, name string
	user := httplimit.KeyFunc(false, func(*http.Request) (string, bool) { return name, true })
	served := 0
	handler := orExit(httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerMinute(600).WithName("client")},
		{Limit: stint.PerMinute(100).WithName("user"), Key: user},
		{Limit: free, Key: user, Rate: func(*http.Request) (stint.Limit, bool) { return plans[command], true }},
	}}))(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served++ }))
	addr, request := orExit(node.Addr(), node.Ready(ctx)), httptest.NewRequest("GET", "/", nil)
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		var from, to int
		orExit(fmt.Sscan(in.Text(), &command, &from, &to))
		switch command {
		case "addr":
			fmt.Println(addr)
		case "close":
			fmt.Println(node.Close(ctx))
		case "usage":
			byUsage := map[int64]int{}
			for i := from; i < to; i++ {
				byUsage[orExit(node.Limiter(free).Usage(ctx, "caller-"+strconv.Itoa(i))).Used]++
			}
			fmt.Println(byUsage)
		default: // a plan
			served = 0
			for i := from; i < to; i++ {
				name, request.RemoteAddr = "caller-"+strconv.Itoa(i), fmt.Sprintf("240.%d.%d.%d:1", i>>16, i>>8&255, i&255)
				handler.ServeHTTP(httptest.NewRecorder(), request)
			}
			fmt.Println(served)
		}
	}
}

func orExit[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
