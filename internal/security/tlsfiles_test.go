package security_test

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/security"
	"github.com/stint-go/stint/internal/testkit/tlstest"
)

var quiet = slog.New(slog.DiscardHandler)

func peer(t *testing.T, issuer *tlstest.CA, name string, trusted *tlstest.CA, peerName string) security.TLSFiles {
	cert, key := issuer.Issue(t, name)
	return security.TLSFiles{Cert: cert, Key: key, CA: trusted.File, PeerName: peerName}
}

// connector returns a function that connects client to server and returns the errors of both.
func connector(t *testing.T, server, client security.TLSFiles, log *slog.Logger) func() error {
	s, serverErr := server.Server(log)
	c, clientErr := client.Client(quiet)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(serverErr, clientErr, err); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	c.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	return func() error {
		served := make(chan error, 1)
		go func() {
			conn, err := l.Accept()
			if err == nil {
				err = tls.Server(conn, s).Handshake()
				conn.Close()
			}
			served <- err
		}()
		conn, err := tls.Dial("tcp", l.Addr().String(), c)
		if err == nil {
			_, err = io.ReadAll(conn) // receives the session ticket
			conn.Close()
		}
		return errors.Join(err, <-served)
	}
}

func TestVerification(t *testing.T) {
	ca, other := tlstest.NewCA(t), tlstest.NewCA(t)
	server := peer(t, ca, "server", ca, "client")
	for name, c := range map[string]struct {
		server, client security.TLSFiles
		ok             bool
	}{
		"DNS names":          {server, peer(t, ca, "client", ca, "server"), true},
		"IP address and URI": {peer(t, ca, "127.0.0.1", ca, "spiffe://mesh/a"), peer(t, ca, "spiffe://mesh/a", ca, "127.0.0.1"), true},
		"any client name":    {peer(t, ca, "server", ca, ""), peer(t, ca, "x", ca, "server"), true},
		"server only":        {security.TLSFiles{Cert: server.Cert, Key: server.Key}, security.TLSFiles{CA: ca.File, PeerName: "server"}, true},
		"no client cert":     {server, security.TLSFiles{CA: ca.File, PeerName: "server"}, false},
		"wrong client name":  {server, peer(t, ca, "x", ca, "server"), false},
		"wrong client URI":   {peer(t, ca, "server", ca, "spiffe://mesh/a"), peer(t, ca, "spiffe://mesh/b", ca, "server"), false},
		"wrong server name":  {server, peer(t, ca, "client", ca, "127.0.0.1"), false},
		"untrusted client":   {server, peer(t, other, "client", ca, "server"), false},
		"untrusted server":   {server, peer(t, ca, "client", other, "server"), false},
	} {
		if err := connector(t, c.server, c.client, quiet)(); (err == nil) != c.ok {
			t.Errorf("%s: got %v, want success %v", name, err, c.ok)
		}
	}
}

func TestRotation(t *testing.T) {
	ca, next := tlstest.NewCA(t), tlstest.NewCA(t)
	server, client := peer(t, ca, "server", ca, "client"), peer(t, ca, "client", ca, "server")
	nextServer, nextClient := peer(t, next, "server", next, ""), peer(t, next, "client", next, "")
	var log strings.Builder
	connect := connector(t, server, client, slog.New(slog.NewTextHandler(&log, nil)))
	for i, step := range []struct {
		from, to string
		ok       bool
	}{
		{nextServer.Key, server.Key, true}, // half a pair: the old pair stays
		{nextClient.Key, client.Key, true},
		{next.File, ca.File, false},
		{nextServer.Cert, server.Cert, false},
		{nextClient.Cert, client.Cert, true},
		{ca.File, ca.File + ".moved", true},
	} {
		if err := os.Rename(step.from, step.to); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := connect(); (err == nil) != step.ok {
				t.Fatalf("step %d: got %v, want success %v", i, err, step.ok)
			}
		}
	}
	if n := strings.Count(log.String(), "reload failed"); n != 2 {
		t.Errorf("got %d failures, want 2:\n%s", n, &log)
	}
}

func TestInvalidConfig(t *testing.T) {
	cert, key := tlstest.NewCA(t).Issue(t, "a")
	for _, c := range []security.TLSFiles{
		{},
		{Cert: cert, PeerName: "a"},
		{Cert: cert, Key: cert, CA: cert, PeerName: "a"},
		{Cert: cert, Key: key, CA: key, PeerName: "a"},
		{Cert: cert, Key: key, CA: cert + ".missing", PeerName: "a"},
	} {
		_, serverErr := c.Server(quiet)
		if _, clientErr := c.Client(quiet); serverErr == nil || clientErr == nil {
			t.Errorf("%+v: got %v and %v, want two errors", c, serverErr, clientErr)
		}
	}
	if _, err := (security.TLSFiles{Cert: cert, Key: key, PeerName: "a"}).Server(quiet); err == nil {
		t.Error("a server accepted a client name that it cannot verify")
	}
}
