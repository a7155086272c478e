package strict

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A peekedConn has read ahead.
type peekedConn struct {
	net.Conn
	ahead *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.ahead.Read(p) }

// A full server sends its error at once. Each caller leaves when that has arrived, before rueidis has sent anything.
func TestCallerLeavesWhileAFullServerIsDialed(t *testing.T) {
	r := redistest.Start(t)
	comesBack(t, open(t, r, nil))
	r.Do("CONFIG", "SET", "maxclients", "1")

	o, err := parseURL(r.URL())
	if err != nil {
		t.Fatal(err)
	}
	type leaveKey struct{}
	var left atomic.Bool
	o.DialCtxFn = func(ctx context.Context, addr string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
		conn, err := d.DialContext(ctx, "tcp", addr)
		leave, byCaller := ctx.Value(leaveKey{}).(context.CancelFunc)
		if err != nil || !byCaller {
			return conn, err
		}
		ahead := bufio.NewReader(conn)
		ahead.Peek(1)
		left.Store(true)
		leave()
		return peekedConn{conn, ahead}, nil
	}
	l := openLink(o, defaultPrefix, time.Hour)
	defer l.Close()

	for range 100 {
		ctx, leave := context.WithCancel(t.Context())
		if err := l.Ping(context.WithValue(ctx, leaveKey{}, leave)); err == nil {
			t.Error("a full server has answered")
		}
		leave()
	}
	if !left.Load() {
		t.Error("no caller has dialed")
	}
}
