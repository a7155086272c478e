package cluster

import (
	"errors"
	"io"
	"maps"
	"net"
	"time"
)

// inbound is one accepted stream of a peer.
type inbound struct {
	conn net.Conn
	drop chan struct{} // closed when a newer one takes its place
}

// receive serves a link, a [Stream] or an identity check that a peer dialled; the preamble says which.
// The first byte has been read, and any TLS handshake is over. It runs in a goroutine of the wire, which
// closes conn afterwards.
func (c *Cluster) receive(conn net.Conn) {
	host := hostOf(conn)
	conn.SetDeadline(time.Now().Add(identifyTimeout))
	p, err := readPreamble(conn)
	if err != nil {
		if r, ok := errors.AsType[refused](err); ok {
			conn.Write([]byte{byte(r.answer)})
		} else if !isTimeout(err) && !errors.Is(err, io.ErrUnexpectedEOF) { // one of the two nodes is stopping
			c.cfg.Logger.Debug("incoming link closed", "peer", host, "err", err)
			return
		}
		c.peerLog.log(host, "rejected a link with a malformed preamble", "err", err)
		return
	}

	if a := p.check(c.cfg.Label, c.self.Incarnation); a != answerWelcome {
		conn.Write([]byte{byte(a)})
		if a == answerLabel && p.identity == "" { // the join that follows a check is logged
			c.peerLog.log(host, "rejected a link with a different cluster label", "name", p.name, "label", p.label)
		}
		return
	}
	if p.identity != "" {
		c.answerIdentityCheck(p, conn)
		return
	}

	leave, ok := c.enterAsNonMember(p.from, conn)
	if !ok {
		conn.Write([]byte{byte(answerBusy)})
		return
	}
	defer leave()
	if p.duplex {
		c.serveStream(p.from, conn)
		return
	}

	in := &inbound{conn: conn, drop: make(chan struct{})}
	peer, ok := c.admit(p.from, in)
	if !ok {
		conn.Write([]byte{byte(answerBusy)})
		return
	}
	defer c.dismiss(p.from, peer, in)
	if !c.awaitTurn(peer, in) {
		return
	}
	defer func() { <-peer.turn }()

	if _, err := conn.Write([]byte{byte(answerWelcome)}); err != nil || conn.SetDeadline(time.Time{}) != nil {
		return
	}
	c.readFrames(p, peer, conn)
}

// maxNonMembers bounds the links and streams from processes that are not live members. Each can
// hold a frame's worth of memory.
const maxNonMembers = 64

// enterAsNonMember counts a stream until leave is called or its sender becomes a member. It
// returns false if there are too many.
func (c *Cluster) enterAsNonMember(from uint64, stream net.Conn) (leave func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isMember := func(_ net.Conn, id uint64) bool {
		rec := c.roster.records[id]
		return rec != nil && rec.State == Alive
	}
	if isMember(nil, from) {
		return func() {}, true
	}
	maps.DeleteFunc(c.nonMembers, isMember)
	if len(c.nonMembers) >= maxNonMembers {
		return nil, false
	}
	c.nonMembers[stream] = from
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.nonMembers, stream)
	}, true
}

// awaitTurn waits until the peer's previous stream has delivered its last frame, which
// keeps frames in order. It gives up if a newer stream arrives or the dial times out.
func (c *Cluster) awaitTurn(p *peer, in *inbound) bool {
	select {
	case p.turn <- struct{}{}:
		return true
	case <-in.drop:
	case <-time.After(dialTimeout):
	case <-c.ctx.Done():
	}
	return false
}

func (c *Cluster) readFrames(p preamble, peer *peer, conn net.Conn) {
	r := newFrameReader(conn)
	for {
		frame, err := r.next()
		switch {
		case c.ctx.Err() != nil:
			return
		case errors.Is(err, errLeft):
			c.post(func() { c.update(func(now time.Time) []Event { return c.roster.leave(p.from, now) }) })
			return
		case errors.Is(err, errHandover):
			conn.SetWriteDeadline(time.Now().Add(writeTimeout))
			conn.Write([]byte{byte(answerTaken)})
			return
		case errors.As(err, new(errFrameSize)):
			c.peerLog.log(hostOf(conn), "closed a link that sent an oversized frame", "name", p.name, "err", err)
			return
		case err != nil:
			c.cfg.Logger.Debug("incoming link closed", "name", p.name, "err", err)
			return
		}
		peer.lastFrame.set()
		peer.count.framesIn.Add(1)
		peer.count.bytesIn.Add(int64(frameHead + len(frame)))
		c.cfg.Frame(p.from, frame)
		r.reuse(frame)
	}
}

// admit records in as the peer's newest stream and closes the previous one. It returns
// false if the node is closing or the stream's key has been removed.
func (c *Cluster) admit(from uint64, in *inbound) (*peer, bool) {
	c.mu.Lock()
	keys := c.ring.Load()
	if c.closing || (keys != nil && usesRevokedKey(in.conn, keys)) {
		c.mu.Unlock()
		return nil, false
	}
	p := c.peerLocked(from)
	old := p.in
	p.in = in
	p.reading++
	c.mu.Unlock()
	if old != nil {
		close(old.drop)
		old.conn.Close()
	}
	return p, true
}

// dismiss undoes admit, once the stream has ended.
func (c *Cluster) dismiss(from uint64, p *peer, in *inbound) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.reading--
	if p.in == in {
		p.in = nil
	}
	c.pruneLocked(from, p)
}

// hostOf is a peer's address without its port, which it can change at will.
func hostOf(conn net.Conn) string { return hostIn(conn.RemoteAddr().String()) }

func hostIn(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}
