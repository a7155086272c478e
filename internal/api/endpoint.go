package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/stint-go/stint/internal/fileerr"
	"github.com/stint-go/stint/internal/security"
	"github.com/stint-go/stint/internal/warnlog"
)

// SocketHost is the host name of requests over a Unix socket.
const SocketHost = "localhost"

// SocketPath returns the path of unix:PATH or unix://PATH, and reports whether addr has that form.
func SocketPath(addr string) (string, bool) {
	scheme, path, ok := strings.Cut(addr, ":")
	if !ok || !strings.EqualFold(scheme, "unix") {
		return "", false
	}
	return strings.TrimPrefix(path, "//"), true
}

// An Endpoint describes how to connect to a daemon.
type Endpoint struct {
	Host   string      // host:port, or SocketHost
	Path   string      // escaped path of a mounted status page, without a trailing slash; empty for a daemon
	Socket string      // path of a Unix socket to dial in place of Host
	TLS    *tls.Config // nil for plaintext
	Token  *Token      // may be nil
}

// UseTLS sets e.TLS. By default, the daemon's certificate must name e.Host.
func (e *Endpoint) UseTLS(files security.TLSFiles) (err error) {
	files.PeerName = cmp.Or(files.PeerName, (&url.URL{Host: e.Host}).Hostname())
	e.TLS, err = files.Client(warnlog.To(nil))
	return err
}

// String returns the host and port, or unix:PATH.
func (e Endpoint) String() string {
	if e.Socket != "" {
		return "unix:" + e.Socket
	}
	return e.Host
}

// Dial opens a connection and completes its TLS handshake, if any.
func (e Endpoint) Dial(ctx context.Context) (net.Conn, error) {
	network, addr := "tcp", e.Host
	if e.Socket != "" {
		network, addr = "unix", e.Socket
	}
	if e.TLS != nil {
		return (&tls.Dialer{Config: e.TLS}).DialContext(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// Client configures transport for the endpoint and returns a client that uses it.
func (e Endpoint) Client(transport *http.Transport) Client {
	scheme, defaultPort := "http://", ":80"
	if e.TLS != nil {
		scheme, defaultPort, transport.TLSClientConfig = "https://", ":443", e.TLS
	}
	if e.Socket != "" {
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "unix", e.Socket)
			return conn, fileerr.Connect.Explain(err)
		}
	}
	c := Client{BaseURL: scheme + e.Host, HTTP: &http.Client{Transport: transport}, Token: e.Token}
	if e.Path != "" {
		c.BaseURL = strings.TrimSuffix(c.BaseURL, defaultPort) + e.Path // a proxy may route by the exact Host
		// A service redirects to its login page, which must not get the credentials.
		c.HTTP.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return c
}
