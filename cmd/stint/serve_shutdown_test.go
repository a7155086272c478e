//go:build unix

package main

import (
	"bytes"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// status is that of an answer; 0: nobody listens.
func (p *process) status(method, path, body string) int {
	req, err := http.NewRequest(method, "http://"+p.http+path, bytes.NewReader([]byte(body)))
	if err != nil {
		return 0
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

const takeOfU = `{"limit":"daily","key":"u"}`

// unready waits until /readyz returns 503. A stopping process must keep its listener open for long
// enough that a probe can see this.
func (p *process) unready(t *testing.T) {
	t.Helper()
	testkit.Eventually(t, 10*time.Second, p.name+" says that it is not ready", func() bool {
		switch got := p.status("GET", "/readyz", ""); got {
		case 200:
			return false
		case 503:
			return true
		default:
			t.Fatalf("readyz: got %d, want 200 and then 503 (0: nobody listens)", got)
			return false
		}
	})
}

// Told to stop, a process that lingers is not ready, and decides all that it is asked.
func TestLinger(t *testing.T) {
	t.Parallel() // it waits most of the time
	all := startCluster(t, "--limit", daily(), "--linger", "1h")
	p := all[0]
	p.cmd.Process.Signal(syscall.SIGTERM)
	p.unready(t)
	if got := p.status("POST", "/v1/take", takeOfU); got != 200 {
		t.Errorf("take: got %d, want 200", got)
	}
	agree(t, all[1:], "daily", "u", 99, 99, 0)
}

// Its goodbye takes time, since a peer does not answer: readyz says no for so long, what
// would be a take too late is told so, and what was decided before is known to the others.
func TestStoppingProcessAnswers(t *testing.T) {
	testkit.Long(t)
	t.Parallel() // it waits most of the time
	all := startCluster(t, "--limit", daily(), "--linger", "10ms")
	p, stalled := all[0], all[2]
	stalled.cmd.Process.Signal(syscall.SIGSTOP)
	defer stalled.cmd.Process.Signal(syscall.SIGCONT)
	if got := p.status("POST", "/v1/take", takeOfU); got != 200 {
		t.Fatalf("take: got %d, want 200", got)
	}
	p.cmd.Process.Signal(syscall.SIGTERM)
	p.unready(t)
	told := false
	testkit.Eventually(t, 20*time.Second, p.name+" listens no more", func() bool {
		got := p.status("POST", "/v1/take", takeOfU)
		told = told || got == 503
		return got == 0
	})
	if !told {
		t.Error("no take was told that it comes too late")
	}
	<-p.exited // with an error, where the peer did not hear the last of it in time
	stalled.cmd.Process.Signal(syscall.SIGCONT)
	agree(t, all[1:2], "daily", "u", 0, 99, 0)
}
