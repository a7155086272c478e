package forward

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/internal/engine/breaker"
)

var errPeerClosing = errors.New("peer is shutting down")

// run is the peer's goroutine. It dials at the start, when requests are waiting, and as the
// probe of an open breaker: only a running process completes the handshake.
func (p *peer) run() {
	defer p.stop()
	open := false // whether the circuit breaker is open
	for {
		started := p.f.now()
		ctx, cancel := context.WithTimeout(p.ctx, max(breaker.ProbeTimeout, p.timeout()))
		stream, err := p.f.cfg.Dial(ctx, p.member)
		cancel()
		if err == nil {
			p.log.connected()
			open = false
			err = p.use(stream)
			started = p.f.now()
		}
		if p.ctx.Err() != nil || errors.Is(err, cluster.ErrNotMember) {
			return
		}
		if err == nil {
			continue // the stream was outdated, and has been drained
		}
		wasOpen := open
		open = p.failQueued(started, err)
		p.log.failed(err, wasOpen, open)
		if !p.awaitDial(open) {
			return
		}
	}
}

// failQueued ends the unwritten requests and reports whether the breaker is open.
func (p *peer) failQueued(started int64, cause error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if cause != errPeerClosing {
		p.failLocked(started)
	}
	p.removeLocked(0, len(p.pending), notSent(cause))
	return p.breaker.State().Open()
}

// awaitDial waits for a reason to dial. It returns false if the peer is dropped first.
func (p *peer) awaitDial(open bool) bool {
	var probe <-chan time.Time
	if open {
		probe = time.After(breaker.ProbeInterval)
	}
	for {
		select {
		case <-p.ctx.Done():
			return false
		case <-probe:
			return true
		case <-p.wakeup:
			if !open {
				return true
			}
		}
	}
}

func (p *peer) stop() {
	p.cancel()
	p.f.mu.Lock()
	if p.f.peers[p.lane] == p {
		delete(p.f.peers, p.lane)
	}
	p.f.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state = stopped
	p.timer.Stop()
	p.removeLocked(0, len(p.pending), notSent(net.ErrClosed))
}

// use sends requests on a stream and closes or retires it. It returns why the stream broke, or nil
// if it was drained on purpose. No written request is pending afterwards.
func (p *peer) use(stream *cluster.Stream) error {
	p.mu.Lock()
	p.state, p.conn = active, stream
	if p.breaker.State().Open() {
		p.breaker.FinishProbe(p.f.now(), true)
	}
	p.mu.Unlock()
	// Close must not wait for a frozen peer.
	defer context.AfterFunc(p.f.ctx, func() { stream.SetDeadline(time.Now().Add(p.f.linger())) })()

	var err error // why the reader has returned; valid once broken is closed
	broken := make(chan struct{})
	go func() {
		defer close(broken)
		err = p.readAndClose(stream)
	}()
	drained := false
	if unwanted := p.writeRequests(stream, broken); unwanted {
		drained = p.drain(broken)
	}
	if p.retire(stream, broken) {
		return context.DeadlineExceeded
	}
	stream.Close()
	<-broken

	p.mu.Lock()
	defer p.mu.Unlock()
	if err == errPeerClosing { // the peer has promised not to execute the unanswered requests
		p.removeLocked(0, p.written, notSent(err))
	} else {
		p.removeLocked(0, p.written, unknown(err))
	}
	switch {
	case p.breaker.State().Open():
		return context.DeadlineExceeded // the stream has stalled
	case drained:
		return nil
	}
	return err
}

// readAndClose delivers a stream's replies until it ends, closes it, and returns why it ended.
func (p *peer) readAndClose(stream *cluster.Stream) error {
	err := p.readReplies(stream)
	if err == errMalformed {
		p.f.malformed.Add(1)
	}
	p.mu.Lock()
	if p.conn == stream { // otherwise it was retired, and the state is that of a later stream
		p.disconnectLocked()
	}
	delete(p.retired, stream)
	p.mu.Unlock()
	stream.Close()
	return err
}

// writeRequests writes what callers have queued. It returns false when the stream breaks or
// stalls, and true when it is no longer wanted.
func (p *peer) writeRequests(stream *cluster.Stream, broken <-chan struct{}) (unwanted bool) {
	for {
		p.mu.Lock()
		if p.writableLocked() {
			p.writeLocked()
		}
		state := p.state
		p.mu.Unlock()
		if state != active {
			return false
		}
		select {
		case <-p.wakeup:
			runtime.Gosched() // let runnable callers add to this write
		case <-broken:
			return false
		case <-stream.Outdated():
			return true
		case <-p.ctx.Done():
			return true
		}
	}
}

// drain stops writing and reports whether all written requests were answered in time.
func (p *peer) drain(broken <-chan struct{}) bool {
	timeout := time.After(p.timeout())
	for {
		p.mu.Lock()
		if p.state == active {
			p.state = draining
		}
		done := p.written == 0
		p.mu.Unlock()
		if done {
			return true
		}
		select {
		case <-p.wakeup:
		case <-broken:
			return false
		case <-timeout:
			return false
		}
	}
}

// readReplies delivers replies until the stream ends. After a malformed one, the position of
// the rest is uncertain, so it stops there too.
func (p *peer) readReplies(conn io.Reader) error {
	r := bufio.NewReaderSize(conn, bufferSize)
	for {
		kind, payload, err := readFrame(r)
		switch {
		case err != nil:
			return err
		case kind == kindClosing:
			return errPeerClosing
		case kind == kindRejected:
			err = ErrRejected
		case kind != kindResponse:
			return errMalformed
		}
		if err := p.deliver(conn, payload, err); err != nil {
			return err
		}
	}
}
