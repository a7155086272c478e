package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// daily is a quota whose day does not end within the test.
func daily() string {
	return "daily=100/day calendar=day zone=" + testkit.StableZone()
}

// awaitSaved waits until the state files have all earlier changes. The files themselves do not show
// that, because a node does not rewrite one that is up to date.
func awaitSaved(t *testing.T, all ...*process) {
	t.Helper()
	after := time.Now().Add(time.Second) // a save that ends sooner may have begun too early
	for _, p := range all {
		testkit.Eventually(t, time.Minute, "the state file is up to date", func() bool {
			time.Sleep(50 * time.Millisecond) // saves are seconds apart
			var stats struct {
				Saved time.Time `json:"state_saved"`
			}
			return p.get("/v1/stats", &stats) == nil && stats.Saved.After(after)
		})
	}
}

// A process that stands alone has a daily quota, half used. It is so still after a stop, and
// after a kill that left no time to write.
func TestStateFile(t *testing.T) {
	testkit.Long(t)
	t.Parallel() // it waits most of the time
	file := filepath.Join(t.TempDir(), "stint.state")
	limits := []string{daily(), "hourly=100/h"}
	start := func() *process {
		return serveProcess(t, "alone", "--state", file, "--limit", limits[0], "--limit", limits[1])
	}
	take := func(p *process, n int64) {
		t.Helper()
		for _, limit := range []string{"daily", "hourly"} {
			var d struct{ OK bool }
			p.post(t, "/v1/take", map[string]any{"limit": limit, "key": "u", "n": n}, &d)
		}
	}
	left := func(p *process, want int64) {
		t.Helper()
		agree(t, []*process{p}, "daily", "u", want, want, 0)
		agree(t, []*process{p}, "hourly", "u", want, want+1, 0)
		agree(t, []*process{p}, "daily", "another", 100, 100, 0)
	}

	p := start()
	take(p, 30)
	p.terminate(t)

	p = start()
	left(p, 70)
	take(p, 20)
	awaitSaved(t, p)
	p.kill()

	p = start()
	left(p, 50)
	p.terminate(t)
}

func TestUncleanShutdownExitsWithAnError(t *testing.T) {
	dir := t.TempDir()
	p := serveProcess(t, "alone", "--state", filepath.Join(dir, "stint.state"), "--limit", "hourly=100/h")
	if err := os.Rename(dir, dir+".moved"); err != nil {
		t.Skipf("this system cannot move a directory that is in use: %v", err)
	}
	p.post(t, "/v1/take", map[string]any{"limit": "hourly", "key": "u"}, new(struct{}))

	p.signal(t, syscall.SIGTERM)
	<-p.exited
	if got := p.cmd.ProcessState.ExitCode(); got != exitError || p.said("leaving the cluster", "stint.state") == 0 {
		t.Errorf("got the exit code %d, want %d and the reason", got, exitError)
	}
}

// Three processes with state files. One is killed and comes back with a file that is older
// than what the others know; then all are, and come back. Whatever they had told each other,
// or had on disk, is counted once everywhere.
func TestStateFilesOfACluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel() // it waits most of the time
	dir, limit := t.TempDir(), daily()
	names := []string{"one", "two", "three"}
	start := func(i int, join ...string) *process {
		flags := []string{"--gossip", "127.0.0.1:0", "--state", filepath.Join(dir, names[i]), "--limit", limit, "--limit", "log=1000/d algorithm=sliding-log"}
		for _, addr := range join {
			flags = append(flags, "--join", addr)
		}
		return serveProcess(t, names[i], flags...)
	}
	all := make([]*process, 3)
	for i := range all {
		if i == 0 {
			all[i] = start(i)
		} else {
			all[i] = start(i, all[0].gossip)
		}
	}
	met := func() {
		t.Helper()
		testkit.Eventually(t, 15*time.Second, "three members at each, in session", func() bool {
			for _, p := range all {
				if len(p.alive()) != 3 || !p.hears() {
					return false
				}
			}
			return true
		})
	}
	do := func(p *process, verb string, n int64) {
		t.Helper()
		for _, limit := range []string{"daily", "log"} {
			p.post(t, "/v1/"+verb, map[string]any{"limit": limit, "key": "u", "n": n}, new(struct{}))
		}
	}
	left := func(used int64) {
		t.Helper()
		agree(t, all, "daily", "u", 100-used, 100-used, 0)
		agree(t, all, "log", "u", 1000-used, 1000-used, 0)
	}

	met()
	for i, p := range all {
		do(p, "take", int64(10+i))
	}
	left(33)
	awaitSaved(t, all...)
	do(all[2], "take", 5)
	do(all[0], "take", 2)
	left(40)
	all[2].kill()
	do(all[1], "take", 4)
	// The killed process may own the key, and a return fails if it is written to that process's connection.
	// A peek uses the same connection, so afterwards the caller knows that it is closed.
	if _, err := all[0].remaining("daily", "u"); err != nil {
		t.Fatal(err)
	}
	do(all[0], "return", 7)
	all[2] = start(2, all[0].gossip, all[1].gossip)
	met()
	left(37)
	do(all[2], "take", 1)
	left(38)

	awaitSaved(t, all...)
	for _, p := range all {
		p.kill()
	}
	for i := range all {
		if i == 0 {
			all[i] = start(i)
		} else {
			all[i] = start(i, all[0].gossip)
		}
		do(all[i], "take", 1)
	}
	met()
	left(41)
}
