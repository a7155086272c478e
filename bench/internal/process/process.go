// Package process runs the servers under test and reports their resource usage.
package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
)

// A Server is a process that answers on loopback.
type Server struct {
	Said Tail // for when it does not serve

	cmd *exec.Cmd
}

// Start runs a program; whoever starts it finds out when it answers, and kills it.
func Start(env []string, program string, args ...string) (*Server, error) {
	s := &Server{cmd: exec.Command(program, args...)}
	s.cmd.Env = append(os.Environ(), env...)
	s.cmd.Stdout, s.cmd.Stderr = &s.Said, &s.Said
	s.cmd.SysProcAttr = endWithUs
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	return s, nil
}

// PID is the number of the process.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Kill ends the process, if it still runs, and waits for that.
func (s *Server) Kill() {
	s.cmd.Process.Kill()
	s.cmd.Wait()
}

// A Tail keeps the end of what is written to it.
type Tail struct {
	mu  sync.Mutex
	end []byte
}

// Write never fails.
func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end = append(t.end, p...)
	t.end = t.end[max(0, len(t.end)-1000):]
	return len(p), nil
}

// String is the end, without the space around it.
func (t *Tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.TrimSpace(t.end))
}

// Tool is the path of a program that go.mod names as a tool, built if it was not.
func Tool(name string) (string, error) {
	out, err := exec.Command("go", "tool", "-n", name).Output()
	if err != nil {
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		return "", fmt.Errorf("building %s: %w", name, err)
	}
	return strings.TrimSpace(string(out)), nil
}
