// Package redistest starts redis-server processes for tests. Each uses a free loopback port and
// a temporary directory, and stops when the test ends.
package redistest

import (
	"bytes"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// timeout bounds startup, commands and state changes. It allows for a heavily loaded machine.
const timeout = 30 * time.Second

// A Server is a redis-server process, with persistence off by default. It is not safe for
// concurrent use.
type Server struct {
	t       testing.TB
	program string
	args    []string
	// config is the path of a sentinel's configuration file, which the sentinel rewrites. If it is
	// set, args is ignored.
	config string
	dir    string
	port   int
	cmd    *exec.Cmd // nil while it is down
}

// Start starts a server with extra arguments, such as "--maxmemory", "2mb", and waits until it
// responds. See [testkit.RequireProgram] for when the test is skipped.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	return defaultVersion().Start(t, args...)
}

// Start is like the function [Start], for this version.
func (v Version) Start(t testing.TB, args ...string) *Server {
	t.Helper()
	s := &Server{t: t, program: v.program(t), args: args, dir: t.TempDir(), port: testkit.FreePort(t)}
	t.Cleanup(s.Kill)
	s.Restart()
	return s
}

// Addr returns the server's host:port.
func (s *Server) Addr() string { return testkit.Loopback(s.port) }

// Port returns the server's port.
func (s *Server) Port() int { return s.port }

// URL returns the connection URL for package strict.
func (s *Server) URL() string { return "redis://" + s.Addr() }

// Dir returns the server's working directory.
func (s *Server) Dir() string { return s.dir }

// Pid returns the process ID, or 0 if the server is down.
func (s *Server) Pid() int {
	if s.cmd == nil {
		return 0
	}
	return s.cmd.Process.Pid
}

// Kill sends SIGKILL to a running server and waits for it to exit.
func (s *Server) Kill() { s.end(syscall.SIGKILL) }

// Stop sends SIGTERM to a running server and waits for it to exit.
func (s *Server) Stop() { s.end(syscall.SIGTERM) }

func (s *Server) end(signal syscall.Signal) {
	if s.cmd == nil {
		return
	}
	if err := s.cmd.Process.Signal(signal); errors.Is(err, errors.ErrUnsupported) {
		s.t.Skip("stopping a process gracefully requires Unix") // Wait would never return
	}
	_ = s.cmd.Wait()
	s.cmd = nil
}

// Add appends arguments that apply from the next start.
func (s *Server) Add(args ...string) { s.args = append(s.args, args...) }

// Restart kills the server if it is running and starts it with the same port and directory. It
// waits for any reply, including an error.
func (s *Server) Restart() {
	s.t.Helper()
	s.Launch()
	s.await()
}

// Launch is like [Server.Restart] but does not wait.
func (s *Server) Launch() {
	s.t.Helper()
	s.Kill()
	args := append([]string{"--bind", "127.0.0.1", "--port", strconv.Itoa(s.port), "--dir", s.dir, "--save", "", "--appendonly", "no",
		"--logfile", filepath.Join(s.dir, "redis.log"), "--daemonize", "no"}, s.args...)
	if s.config != "" {
		args = append([]string{s.config, "--sentinel"}, s.args...)
	}
	s.cmd = exec.Command(s.program, args...)
	s.cmd.SysProcAttr = procAttr
	if err := s.cmd.Start(); err != nil {
		s.cmd = nil
		s.t.Fatal(err)
	}
}

// await waits until the server responds.
func (s *Server) await() {
	s.t.Helper()
	if testkit.Poll(timeout, func() bool { return responds(s.Addr()) }) {
		return
	}
	log, _ := os.ReadFile(filepath.Join(s.dir, "redis.log"))
	s.t.Fatalf("redis-server %v did not respond:\n%s", s.args, log)
}

func responds(addr string) bool {
	_, err := Do(addr, "PING")
	return err == nil
}

// Do sends a command and returns the first line of the reply, including its type byte. An error
// reply is returned as text.
func Do(addr string, args ...string) (string, error) {
	c, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	if _, err := c.Write(encodeCommand(args)); err != nil {
		return "", err
	}
	reply := make([]byte, 4096)
	n, err := c.Read(reply)
	if err != nil {
		return "", err
	}
	line, _, _ := bytes.Cut(reply[:n], []byte("\r\n"))
	return string(line), nil
}

// Do calls [Do] and fails the test on a missing reply or an error reply.
func (s *Server) Do(args ...string) string {
	s.t.Helper()
	got, err := Do(s.Addr(), args...)
	if err != nil || got == "" || got[0] == '-' {
		s.t.Fatalf("redis %q: %s %v", args, got, err)
	}
	return got
}
