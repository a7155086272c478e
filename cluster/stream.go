package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// ErrNotMember is returned by [Cluster.Dial] for an incarnation that is not a live peer.
var ErrNotMember = errors.New("cluster: not a live member")

// Stream is a two-way connection to a member. It uses the same port, authentication and
// encryption as the links, but never waits behind their frames.
type Stream struct {
	net.Conn
	cluster  *Cluster
	outdated chan struct{} // nil for an accepted stream
	once     sync.Once     // closes outdated
}

// Outdated returns a channel that is closed when [Cluster.SetKeys] has replaced the stream's
// key. The caller should finish its exchanges, close the stream and dial again.
func (s *Stream) Outdated() <-chan struct{} { return s.outdated }

// Close closes the stream without blocking.
func (s *Stream) Close() error {
	s.cluster.mu.Lock()
	delete(s.cluster.streams, s)
	s.cluster.mu.Unlock()
	return s.Conn.Close()
}

// Dial opens a stream to [Config.Stream] of the member whose incarnation is to. The caller
// must close it.
func (c *Cluster) Dial(ctx context.Context, to uint64) (*Stream, error) {
	l := c.linkTo(to)
	if l == nil || c.ctx.Err() != nil {
		return nil, ErrNotMember
	}
	raw, err := c.cfg.Transport.Dial(ctx, l.peer.Addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	hello := preamble{from: c.self.Incarnation, to: to, label: c.cfg.Label, name: c.self.Name, duplex: true}
	conn, err := greet(raw, l.encrypter, hello.encode())
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	s := &Stream{Conn: conn, cluster: c, outdated: make(chan struct{})}
	c.track(s)
	return s, nil
}

// serveStream hands an accepted stream, whose preamble is valid, to the application.
func (c *Cluster) serveStream(from uint64, conn net.Conn) {
	if c.cfg.Stream == nil {
		conn.Write([]byte{byte(answerVersion)}) // this node does not support streams
		return
	}
	s := &Stream{Conn: conn, cluster: c}
	c.track(s)
	defer s.Close()
	if _, err := conn.Write([]byte{byte(answerWelcome)}); err == nil && conn.SetDeadline(time.Time{}) == nil {
		c.cfg.Stream(from, conn)
	}
}

// track registers s, so that [Cluster.SetKeys] checks its key.
func (c *Cluster) track(s *Stream) {
	c.mu.Lock()
	c.streams[s] = struct{}{}
	c.mu.Unlock()
	s.checkKey() // the keys may have changed since the handshake
}

// checkKey marks a dialled stream whose key is outdated, and closes an accepted one whose key
// was removed.
func (s *Stream) checkKey() {
	switch r := s.cluster.ring.Load(); {
	case r == nil: // the cluster has no keys
	case s.outdated == nil && usesRevokedKey(s.Conn, r):
		s.Close()
	case s.outdated != nil && usesOutdatedKey(s.Conn, r):
		s.once.Do(func() { close(s.outdated) })
	}
}
