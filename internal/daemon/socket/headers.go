package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
)

// net/http bounds the headers of one request, but not of all together, and no handler runs until
// they are complete. So the connections of a listener share a budget. The start of each request is
// free, so that large requests cannot crowd out ordinary ones.
const (
	freeHeader    = 8 << 10
	sharedHeaders = 8 << 20
)

// errHeaderBudget is a read error, so that net/http closes the connection instead of sending 400.
var errHeaderBudget = &net.OpError{Op: "read", Err: errors.New("too many requests with large headers in flight")}

// BoundHeaders returns a listener that closes a connection with large HTTP/1 headers while others
// use 8 MiB. TLS goes on top of it. The server's ConnState must be [TrackRequest].
func BoundHeaders(l net.Listener) net.Listener { return &budgetedListener{Listener: l} }

// TrackRequest reports to a connection of [BoundHeaders] where its requests' headers begin and end.
func TrackRequest(conn net.Conn, state http.ConnState) {
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	c, ok := conn.(*budgetedConn)
	if !ok {
		return
	}
	c.inHeaders.Store(state == http.StateNew || state == http.StateIdle)
	if state != http.StateActive { // a handler keeps the headers
		c.charge(-c.read)
	}
}

type budgetedListener struct {
	net.Listener
	shared atomic.Int64
}

func (l *budgetedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &budgetedConn{Conn: conn, shared: &l.shared}, nil
}

type budgetedConn struct {
	net.Conn
	shared *atomic.Int64

	inHeaders atomic.Bool // if so, only the goroutine that serves the connection reads from it
	read      int64       // while inHeaders, for the current request
}

func (c *budgetedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.inHeaders.Load() && !c.charge(int64(n)) {
		return 0, errHeaderBudget
	}
	return n, err
}

// charge adds n bytes to the current request, and reports whether they fit.
func (c *budgetedConn) charge(n int64) bool {
	more := max(c.read+n, freeHeader) - max(c.read, freeHeader)
	c.read += n
	return more == 0 || c.shared.Add(more) <= sharedHeaders
}

// CloseWrite lets net/http deliver an error response before it closes a connection with unread data.
func (c *budgetedConn) CloseWrite() error {
	if conn, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}
