//go:build unix

package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestHangupWithNothingToReload(t *testing.T) {
	p := serveProcess(t, "one", "--limit", daily())
	p.cmd.Process.Signal(syscall.SIGHUP)
	testkit.Eventually(t, 10*time.Second, "the signal is logged", func() bool { return p.said("nothing to reload") == 1 })
	p.terminate(t)
}

func TestHangupReloadsTokens(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := serveProcess(t, "one", "--api-token-file", file)
	p.cmd.Process.Signal(syscall.SIGHUP)
	testkit.Eventually(t, time.Minute, "the signal is logged", func() bool { return p.said("token file reloaded")+p.said("SIGHUP ignored") > 0 })
	p.terminate(t)
	if p.said("SIGHUP ignored") > 0 {
		t.Error("SIGHUP was ignored")
	}
}

func TestRatelimitHangup(t *testing.T) {
	t.Parallel()
	p := newConfigMap(t, shopRules(5)).start(t)
	p.cmd.Process.Signal(syscall.SIGHUP)
	testkit.Eventually(t, rlsWait, "the signal is logged", func() bool { return p.said("SIGHUP ignored") == 1 })
	if p.said("Envoy rules reload automatically") != 1 {
		t.Error("the log does not say how Envoy rules reload")
	}
	p.wantRemaining(t, 4, "a")
}

func TestShutdownWithStalledClients(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := serveProcess(t, "one", "--limit", daily())
	send := func(text string) net.Conn {
		conn, err := net.Dial("tcp", p.http)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, text)
		return conn
	}
	send("")
	send("POST /v1/take HTTP/1.1\r\nHo")
	send("GET /healthz HTTP/1.1\r\nHost: stint\r\nContent-Length: 9\r\n\r\n")
	conn := send("POST /v1/take HTTP/1.1\r\nHost: stint\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n")
	if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || resp.StatusCode != http.StatusContinue {
		t.Fatalf("got %v, %v; want the handler to wait for the body", resp, err)
	}
	p.terminate(t)
}
