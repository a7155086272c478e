package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// TestDeployOnLittleCPU replaces two daemons that have 500,000 keys and a tenth of a CPU or less. It runs in make soak.
// A fast processor needs the smaller share for the copy to take more than ten seconds.
func TestDeployOnLittleCPU(t *testing.T) {
	testkit.Soak(t)
	for _, percent := range []int{10, 4} {
		t.Run(fmt.Sprint(percent, " percent"), func(t *testing.T) { deployThrottled(t, percent) })
	}
}

// deployThrottled replaces two daemons that have 500,000 keys, with surge and under traffic.
func deployThrottled(t *testing.T, percent int) {
	const idleKeys, lot, quota = 500_000, 1000, 1_000_000
	f := fleet.New(fleet.Config{
		Command: []string{"stint"}, Log: func(line string) { t.Log(line) },
		Flags: []string{"--limit=day=5/24h", fmt.Sprintf("--limit=api=%d/%s algorithm=fixed-window", quota, window(15*time.Minute))},
	})
	var throttles sync.WaitGroup
	defer throttles.Wait()
	defer f.Close()
	start := func(slot int) *fleet.Node {
		n, err := f.Start(slot)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	old := []*fleet.Node{start(1), start(2)}
	testkit.Eventually(t, time.Minute, "the cluster has formed", f.Settled)
	for i := 0; i < idleKeys; i += lot {
		takeLot(t, old[0], i, lot)
	}
	testkit.Eventually(t, time.Minute, "the keys are replicated", f.Settled)
	for _, n := range old {
		throttles.Go(func() { throttle(n, percent) })
	}

	history := fleet.NewHistory(keys("api", 100)...)
	load := &fleet.Load{History: history, Keys: indices(len(history.Keys)), Rate: 10, Clients: 1, Seed: testkit.Seed(t)}
	defer load.Stop()
	load.Attach(old...)
	for i, n := range old {
		added := start(len(old) + 1 + i)
		throttles.Go(func() { throttle(added, percent) })
		testkit.Eventually(t, 5*time.Minute, added.Name+" is ready", func() bool {
			time.Sleep(time.Second) // frequent probes would use up its CPU
			return added.Ready()
		})
		load.Attach(added)
		load.Detach(n)
		if err := f.Terminate(n); err != nil {
			t.Errorf("%s: %v, want exit code 0", n.Name, err)
		}
	}
	load.Stop()

	if err := history.Fault(); err != nil {
		t.Fatalf("a take got no decision: %v", err)
	}
	tally := map[fleet.Key]int64{}
	for _, s := range history.Spends() {
		tally[history.Keys[s.Key]] += s.N
	}
	for _, n := range f.Nodes() {
		if !testkit.Poll(30*time.Second, func() bool { return compareWithTally(n, tally, quota) == nil }) {
			t.Errorf("%s: %v", n.Name, compareWithTally(n, tally, quota))
		}
		if s, err := n.Stats(); err != nil || s.Keys != idleKeys+len(tally) {
			t.Errorf("%s has %d keys (%v), want %d", n.Name, s.Keys, err, idleKeys+len(tally))
		}
	}
}

// The daemon is paused for longer than the default timeout, with calls to Redis in flight.
func TestStrictIsExactWhileThrottled(t *testing.T) {
	testkit.Long(t)
	for _, limit := range []string{"1000000/day", "1000000 algorithm=concurrency"} {
		t.Run(limit, func(t *testing.T) {
			redis := redistest.Start(t)
			// Other tests must not starve Redis or the daemon for 50 ms. Only root may raise a priority.
			_ = syscall.Setpriority(syscall.PRIO_PROCESS, redis.Pid(), -20)
			f := fleet.New(fleet.Config{
				Command: []string{"nice", "-n", "-20", "stint"}, Alone: true,
				Flags: []string{"--redis=" + redis.URL(), "--limit=api=" + limit + " mode=strict on_failure=closed"},
			})
			defer f.Close()
			n, err := f.Start(1)
			if err != nil {
				t.Fatal(err)
			}
			path, body := "/v1/take", `{"limit":"api","key":"ann"}`
			if strings.Contains(limit, "concurrency") {
				path, body = "/v1/hold", `{"limit":"api","key":"ann","ttl":1}`
			}
			status := func() int {
				resp, err := http.Post("http://"+n.HTTP+path, "application/json", strings.NewReader(body))
				if err != nil {
					t.Error(err)
					return 0
				}
				defer resp.Body.Close()
				io.Copy(io.Discard, resp.Body)
				return resp.StatusCode
			}
			testkit.Eventually(t, 10*time.Second, "Redis decides", func() bool { return status() == http.StatusOK })

			var stop atomic.Bool
			var allowed, denied atomic.Int64
			var callers sync.WaitGroup
			for range 2 {
				callers.Go(func() {
					for !stop.Load() {
						if status() == http.StatusOK {
							allowed.Add(1)
						} else {
							denied.Add(1)
						}
					}
				})
			}
			for range testkit.Size(15, 50, 200) {
				time.Sleep(20 * time.Millisecond)
				n.Pause()
				time.Sleep(80 * time.Millisecond)
				n.Resume()
			}
			stop.Store(true)
			if callers.Wait(); denied.Load() > 0 || allowed.Load() == 0 {
				t.Errorf("%d allowed and %d denied, want no denial", allowed.Load(), denied.Load())
			}
		})
	}
}

// throttle gives n a share of one CPU in every 100 ms until it exits, as a cgroup's quota does.
func throttle(n *fleet.Node, percent int) {
	const period = 100 * time.Millisecond
	quota := period * time.Duration(percent) / 100
	for allowed := cpuTime(n); n.Running(); {
		end := time.Now().Add(period)
		allowed = min(allowed, cpuTime(n)) + quota
		for cpuTime(n) < allowed && time.Now().Before(end) {
			n.Resume()
			time.Sleep(5 * time.Millisecond)
		}
		n.Pause()
		time.Sleep(time.Until(end))
	}
}

// cpuTime returns the time for which the threads of n have run.
func cpuTime(n *fleet.Node) (total time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.Pid()))
	for _, file := range threads {
		var ran time.Duration
		text, _ := os.ReadFile(file) // the thread may have ended
		fmt.Sscan(string(text), &ran)
		total += ran
	}
	return total
}
