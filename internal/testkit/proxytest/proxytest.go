// Package proxytest starts nginx and Caddy for tests of what stands behind them. Each is a
// process of its own with its own configuration, at an address of its own of loopback, and is
// gone at the end of the test.
package proxytest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// startWait and stopWait are how long a process may take to listen, and to end.
const startWait, stopWait = 15 * time.Second, 5 * time.Second

// Nginx starts nginx and returns its URL, without a slash at the end. blocks is what stands
// in the configuration's http block, with ADDR for the address: server { listen ADDR; … }.
func Nginx(t testing.TB, blocks string) string {
	t.Helper()
	Have(t, "nginx")
	dir, addr := t.TempDir(), freeAddr(t)
	user := "" // of the processes that serve: of root, they would be nobody, who cannot use dir
	if os.Geteuid() == 0 && runtime.GOOS == "linux" {
		user = "user root;"
	}
	var temps strings.Builder
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "scgi", "uwsgi"} {
		fmt.Fprintf(&temps, "%s_temp_path %s/%s;\n", kind, dir, kind)
	}
	conf := write(t, dir, "nginx.conf", fmt.Sprintf(`daemon off;
%s
worker_processes 1;
pid %s/pid;
error_log stderr;
events {}
http {
access_log off;
%s%s
}
`, user, dir, temps.String(), place(blocks, addr)))
	start(t, addr, exec.CommandContext(t.Context(), "nginx", "-p", dir, "-e", "stderr", "-c", conf))
	return "http://" + addr
}

// Caddy starts Caddy and returns its URL, without a slash at the end. sites is what stands in
// the Caddyfile below its global options, with ADDR for the address: http://ADDR { … }.
func Caddy(t testing.TB, sites string) string {
	t.Helper()
	Have(t, "caddy")
	dir, addr := t.TempDir(), freeAddr(t)
	host, _, _ := net.SplitHostPort(addr)
	conf := write(t, dir, "Caddyfile", fmt.Sprintf(`{
	admin off
	auto_https off
	default_bind %s
}
%s
`, host, place(sites, addr)))
	cmd := exec.CommandContext(t.Context(), "caddy", "run", "--adapter", "caddyfile", "--config", conf)
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
	start(t, addr, cmd)
	return "http://" + addr
}

// Have skips the test where a program is not installed, but fails it where .ci/packages was to
// install it: for root, on a Debian, with CI set.
func Have(t testing.TB, program string) {
	t.Helper()
	testkit.RequireProgram(t, program)
}

// freeAddr is an address that nobody listens at. Where all of 127.0.0.0/8 is this machine, it
// is one that nobody else will come upon.
func freeAddr(t testing.TB) string {
	t.Helper()
	host := "127.0.0.1"
	if runtime.GOOS == "linux" {
		n := uint32(os.Getpid()*64 + int(time.Now().UnixNano()>>10&63))
		host = fmt.Sprintf("127.%d.%d.%d", 1+n>>16&127, n>>8&255, 1+n&127)
	}
	ln, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}

func place(conf, addr string) string { return strings.ReplaceAll(conf, "ADDR", addr) }

func write(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// start runs a process until the test ends, and returns once it listens.
func start(t testing.TB, addr string, cmd *exec.Cmd) {
	t.Helper()
	var out bytes.Buffer // the process's alone until it has been waited for
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = dieWithUs()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopWait
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	listening := false
	t.Cleanup(func() { // after the test's context has ended
		err := cmd.Wait()
		if !listening {
			t.Logf("%s: %v\n%s", cmd.Path, err, &out)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), startWait)
	defer cancel()
	if listening = listens(ctx, addr); !listening {
		t.Fatalf("%s does not listen at %s after %v", cmd.Path, addr, startWait)
	}
}

// listens waits until somebody listens at addr.
func listens(ctx context.Context, addr string) bool {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		var d net.Dialer
		if c, err := d.DialContext(ctx, "tcp", addr); err == nil {
			c.Close()
			return true
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
}
