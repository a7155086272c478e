// Package redistest starts real Redis servers for tests: processes of this machine's
// redis-server on free ports of the loopback, each with a directory of its own, all of
// them ended with the test.
package redistest

import (
	"bytes"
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

// patience is how long a server may take to start, on a machine that does much else.
const patience = 30 * time.Second

// A Server is one process of redis-server, which saves nothing unless told to. It is not
// safe for concurrent use.
type Server struct {
	t    testing.TB
	args []string
	// config is the file of a sentinel, which reads no other arguments and writes to it.
	config string
	dir    string
	port   int
	cmd    *exec.Cmd // nil while it is down
}

// Start starts a server with further arguments, such as "--maxmemory", "2mb", and
// returns when it answers. Where there is no redis-server the test is skipped, but not in CI.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	s := &Server{t: t, args: args, dir: t.TempDir(), port: FreePort(t)}
	t.Cleanup(s.Kill)
	s.Restart()
	return s
}

// FreePort is a port of the loopback that nobody listens on, low enough that the one
// 10,000 above, which a cluster uses too, is a port.
func FreePort(t testing.TB) int {
	t.Helper()
	for range 1000 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		port := l.Addr().(*net.TCPAddr).Port
		l.Close()
		if port < 55_000 {
			return port
		}
	}
	t.Fatal("no free port below 55000")
	return 0
}

// Addr is where the server listens, host:port.
func (s *Server) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)) }

// Port is the port of Addr.
func (s *Server) Port() int { return s.port }

// URL is what package strict opens.
func (s *Server) URL() string { return "redis://" + s.Addr() }

// Dir is the server's working directory.
func (s *Server) Dir() string { return s.dir }

// Pid is the id of its process, 0 while it is down.
func (s *Server) Pid() int {
	if s.cmd == nil {
		return 0
	}
	return s.cmd.Process.Pid
}

// Kill ends the server at once, if it is up: kill -9.
func (s *Server) Kill() { s.end(syscall.SIGKILL) }

// Stop has the server end by itself, if it is up: SIGTERM.
func (s *Server) Stop() { s.end(syscall.SIGTERM) }

func (s *Server) end(signal syscall.Signal) {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Signal(signal)
	_ = s.cmd.Wait()
	s.cmd = nil
}

// Pause stops the server's process: it takes connections and answers nothing.
func (s *Server) Pause() { _ = s.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume lets a paused server go on.
func (s *Server) Resume() { _ = s.cmd.Process.Signal(syscall.SIGCONT) }

// Add gives the server further arguments, from its next start on.
func (s *Server) Add(args ...string) { s.args = append(s.args, args...) }

// Restart starts the server again, on the same port and in the same directory, killing
// it first if it is up. It returns when it answers, be it with an error.
func (s *Server) Restart() {
	s.t.Helper()
	s.Launch()
	s.await()
}

// Launch is Restart, but returns at once.
func (s *Server) Launch() {
	s.t.Helper()
	testkit.RequireProgram(s.t, "redis-server")
	s.Kill()
	args := append([]string{"--bind", "127.0.0.1", "--port", strconv.Itoa(s.port), "--dir", s.dir, "--save", "", "--appendonly", "no",
		"--logfile", filepath.Join(s.dir, "redis.log"), "--daemonize", "no"}, s.args...)
	if s.config != "" {
		args = []string{s.config, "--sentinel"}
	}
	s.cmd = exec.Command("redis-server", args...)
	s.cmd.SysProcAttr = endWithTest
	if err := s.cmd.Start(); err != nil {
		s.cmd = nil
		s.t.Fatal(err)
	}
}

// await waits until the server answers anything.
func (s *Server) await() {
	s.t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); time.Now().Before(end); <-tick.C {
		if answers(s.Addr()) {
			return
		}
	}
	log, _ := os.ReadFile(filepath.Join(s.dir, "redis.log"))
	s.t.Fatalf("redis-server %v does not answer:\n%s", s.args, log)
}

func answers(addr string) bool {
	_, err := Do(addr, "PING")
	return err == nil
}

// Do sends one command in words and returns the first line of the answer, which may be
// that of an error, with its first byte.
func Do(addr string, words ...string) (string, error) {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	if _, err := c.Write(command(words)); err != nil {
		return "", err
	}
	answer := make([]byte, 4096)
	n, err := c.Read(answer)
	if err != nil {
		return "", err
	}
	line, _, _ := bytes.Cut(answer[:n], []byte("\r\n"))
	return string(line), nil
}

// Do is Do of the server's address, and ends the test where there is no answer or it is
// an error.
func (s *Server) Do(words ...string) string {
	s.t.Helper()
	got, err := Do(s.Addr(), words...)
	if err != nil || got == "" || got[0] == '-' {
		s.t.Fatalf("redis %q: %s %v", words, got, err)
	}
	return got
}
