//go:build unix

package main

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

func TestLargeHeadersShareABudget(t *testing.T) {
	testkit.Long(t)
	p := newConfigMap(t, shopRules(5)).start(t, "--http=127.0.0.1:0", "USE_PROMETHEUS=true")
	large := strings.Repeat("x", 60_000)
	for _, addr := range []string{p.http, p.addr.JSON, p.addr.Debug, p.addr.Prometheus} {
		responds := func(cookie string) bool {
			req, err := http.NewRequest("GET", "http://"+addr+"/unknown", nil)
			noError(t, err)
			req.Header.Set("Cookie", cookie)
			res, err := http.DefaultClient.Do(req)
			return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusNotFound
		}
		var closed atomic.Int64
		var stalled []net.Conn
		for range 300 {
			conn, err := net.Dial("tcp", addr)
			noError(t, err)
			stalled = append(stalled, conn)
			io.WriteString(conn, "GET / HTTP/1.1\r\nCookie: "+large) // fails if the server has closed it
			go func() {
				io.Copy(io.Discard, conn)
				closed.Add(1)
			}()
		}
		testkit.Eventually(t, rlsWait/3, "the server closes what exceeds its budget", func() bool { return closed.Load() >= 100 })
		if !responds("small") {
			t.Errorf("%s: an ordinary request failed", addr)
		}
		for _, conn := range stalled {
			conn.Close()
		}
		testkit.Eventually(t, rlsWait, "the budget is free again", func() bool { return responds(large) })
	}
}
