//go:build unix

package fleet

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stint-go/stint/internal/api"
)

// A Node is one process of stint serve, from its start to its end. One that is started again
// under the same name is another Node.
type Node struct {
	Name   string
	Slot   int    // on the Net; from 1 on
	HTTP   string // address for clients
	Gossip string // address for peers
	ID     int32  // of all Nodes of the Fleet there were, from 0 on

	cmd    *exec.Cmd
	client *http.Client
	exited chan struct{} // closed when it has ended, then err is valid
	err    error
}

const startLimit = 30 * time.Second // for a process to log its addresses, on a busy machine

// start runs a command and waits until it logs its addresses.
func (n *Node) start(command []string, log func(line string)) error {
	n.cmd = exec.Command(command[0], command[1:]...)
	n.cmd.SysProcAttr = DieWithUs()
	n.exited = make(chan struct{})
	n.client = &http.Client{
		// Clients use no proxy and keep one connection each. Their idle timeout is shorter than the node's,
		// which could otherwise close a connection just as it is reused.
		Transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute},
		Timeout:   responseTimeout,
	}
	stderr, err := n.cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := n.cmd.Start(); err != nil {
		return err
	}
	serving := make(chan struct{})
	go n.forwardLog(bufio.NewScanner(stderr), serving, log)
	limit := time.NewTimer(startLimit)
	defer limit.Stop()
	select {
	case <-serving:
		return nil
	case <-n.exited:
		return fmt.Errorf("%s ended before it served: %w", n.Name, n.err)
	case <-limit.C:
		n.Kill()
		return fmt.Errorf("%s did not serve within %v", n.Name, startLimit)
	}
}

// forwardLog forwards the log of the process until it exits.
func (n *Node) forwardLog(lines *bufio.Scanner, serving chan<- struct{}, log func(string)) {
	for lines.Scan() {
		var line struct{ Msg, HTTP, Gossip string }
		json.Unmarshal(lines.Bytes(), &line) // the wanted line is JSON, so others can be ignored
		if line.Msg == "serving" {
			n.HTTP, n.Gossip = line.HTTP, line.Gossip
			close(serving)
		}
		log(n.Name + ": " + lines.Text())
	}
	n.err = n.cmd.Wait()
	close(n.exited)
	n.client.CloseIdleConnections()
}

// Pid is that of the process.
func (n *Node) Pid() int { return n.cmd.Process.Pid }

// Kill stops the process without a graceful leave.
func (n *Node) Kill() {
	n.cmd.Process.Kill()
	<-n.exited
}

// Terminate stops the process gracefully, waits for it and returns its exit error.
func (n *Node) Terminate() error {
	n.cmd.Process.Signal(syscall.SIGTERM)
	<-n.exited
	return n.err
}

// Pause stops the process where it stands.
func (n *Node) Pause() { n.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume lets a process go on that was paused.
func (n *Node) Resume() { n.cmd.Process.Signal(syscall.SIGCONT) }

// Running reports whether the process has not exited.
func (n *Node) Running() bool {
	select {
	case <-n.exited:
		return false
	default:
		return true
	}
}

// get decodes the node's response to a GET request.
func (n *Node) get(path string, into any) error {
	if _, err := (api.Client{BaseURL: "http://" + n.HTTP, HTTP: n.client}).Get(context.Background(), path, into); err != nil {
		return fmt.Errorf("%s: %s: %w", n.Name, path, err)
	}
	return nil
}

// Ready reports whether the node's readiness check passes.
func (n *Node) Ready() bool { return n.get("/readyz", new(struct{})) == nil }

// Remaining returns the events that a key has left on the node.
func (n *Node) Remaining(limit, key string) (int64, error) {
	var body api.Decision
	err := n.get(api.PeekPath(limit, key), &body)
	return body.Remaining, err
}

// Stats is the response of GET /v1/stats.
type Stats api.Stats

// Stats fetches the node's statistics.
func (n *Node) Stats() (s Stats, err error) {
	err = n.get("/v1/stats", &s)
	return s, err
}

// Settled reports whether the node reaches the given number of peers and they have acknowledged all
// its updates.
func (s *Stats) Settled(others int) bool {
	alive := 0
	for _, p := range s.Peers {
		if p.State != "alive" {
			continue
		}
		if !p.InSession || p.Backlog != 0 || p.Unacked != 0 {
			return false
		}
		alive++
	}
	return alive == others
}

// Memory is how many bytes of the process are resident.
func (n *Node) Memory() (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.Pid()))
	if err != nil {
		return 0, err
	}
	fields := bytes.Fields(text)
	if len(fields) < 2 {
		return 0, errors.New("statm is not as it should be: " + strings.TrimSpace(string(text)))
	}
	pages, err := strconv.ParseInt(string(fields[1]), 10, 64)
	return pages * int64(os.Getpagesize()), err
}
