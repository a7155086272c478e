package forward

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/breaker"
	"github.com/stint-go/stint/internal/wakeup"
)

const (
	maxPending      = 4096 // requests per peer
	maxPendingBytes = 4 << 20

	// maxDirect is the largest frame that is sure to fit an empty socket buffer.
	maxDirect = 2 << 10
)

// call belongs to the peer from the time it is queued until done receives the outcome.
type call struct {
	data []byte // the request's frame, then the response's payload
	done chan error
}

// pendingCall is a request's position in the pipeline. Once written, it stays until its reply
// arrives, even if the caller has left, because replies are matched by position.
type pendingCall struct {
	call    *call // nil once the caller has its outcome
	size    int
	started int64
	expired bool
	request []byte // kept for Config.Late once the call has timed out
}

func (s *pendingCall) finish(err error) {
	if s.call != nil {
		s.call.done <- err
		s.call = nil
	}
}

// peer holds the requests to one member.
type peer struct {
	f      *Forwarder
	id     uint64
	ctx    context.Context // canceled by Drop and Close
	cancel context.CancelFunc
	wakeup chan struct{} // for run

	mu      sync.Mutex
	pending []pendingCall // oldest first
	written int           // pending[:written] may have reached the peer
	bytes   int           // in pending
	breaker breaker.Breaker
	stopped bool // run has returned

	conn     net.Conn // nil between streams
	draining bool     // conn takes no more requests
	stalled  bool     // conn is to be replaced, without waiting for its replies
	writing  bool     // a goroutine is writing out, without mu
	out      []byte

	retired map[io.Reader][]pendingCall // the unanswered requests of replaced streams

	// Calls expire in order, so one timer serves them all. Healthy calls do not touch it.
	timer *time.Timer
	armed bool
}

func newPeer(f *Forwarder, id uint64) *peer {
	p := &peer{f: f, id: id, wakeup: make(chan struct{}, 1), retired: make(map[io.Reader][]pendingCall)}
	p.ctx, p.cancel = context.WithCancel(f.ctx)
	p.timer = time.AfterFunc(time.Hour, p.expire)
	p.timer.Stop()
	return p
}

func (p *peer) timeout() time.Duration { return p.f.cfg.TimeoutFor(p.id) }

func (p *peer) wake() { wakeup.Signal(p.wakeup) }

func (p *peer) roundTrip(ctx context.Context, c *call, started int64) error {
	if err := p.enqueue(c, started); err != nil {
		return err
	}
	var cutoff <-chan time.Time
	timeout := p.timeout()
	budget := callopt.Budget(ctx, timeout)
	if budget < timeout {
		cutoff = time.After(budget)
	}
	if canceled := ctx.Done(); canceled != nil || cutoff != nil {
		select {
		case err := <-c.done:
			return err
		case <-canceled:
			p.abandon(c, ctx.Err(), false, false)
		case <-cutoff:
			p.abandon(c, context.DeadlineExceeded, true, budget >= callopt.FairBudget)
		}
	}
	return <-c.done
}

// enqueue adds a request to the pipeline. On an idle stream the write cannot block, so the
// caller does it and saves a goroutine switch.
func (p *peer) enqueue(c *call, started int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stopped:
		return notSent(net.ErrClosed)
	case p.breaker.State().Open():
		return ErrCircuitOpen
	case len(p.pending) == maxPending || p.bytes+len(c.data) > maxPendingBytes:
		return ErrOverloaded
	}
	p.pending = append(p.pending, pendingCall{call: c, size: len(c.data), started: started})
	p.bytes += len(c.data)
	if !p.armed {
		p.armed = true
		p.timer.Reset(p.timeout())
	}
	if len(p.pending) == 1 && p.bytes <= maxDirect && p.writableLocked() {
		p.writeLocked()
	} else {
		p.wake()
	}
	return nil
}

func (p *peer) writableLocked() bool {
	return p.conn != nil && !p.draining && !p.writing && p.written < len(p.pending)
}

// writeLocked sends queued requests in one write, during which it releases p.mu.
func (p *peer) writeLocked() {
	conn, out, first := p.conn, p.out, p.written
	for ; p.written < len(p.pending) && len(out) < bufferSize; p.written++ {
		out = append(out, p.pending[p.written].call.data...)
	}
	p.f.sent.Add(int64(p.written - first))
	p.writing = true
	p.mu.Unlock()
	_, err := conn.Write(out)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		conn.Close() // the reader reports it
	}
	p.mu.Lock()
	p.writing, p.out = false, reuse(out)
	if p.written < len(p.pending) {
		p.wake()
	}
}

// deliver gives a reply to the oldest request on conn. It returns errMalformed if none is waiting for
// one, and io.EOF if conn has no further use.
func (p *peer) deliver(conn io.Reader, response []byte, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if unanswered := p.retired[conn]; len(unanswered) > 0 {
		p.reportLate(&unanswered[0], response, err)
		p.retired[conn] = unanswered[1:]
		if len(unanswered) == 1 {
			return io.EOF
		}
		return nil
	}
	if p.written == 0 {
		return errMalformed
	}
	s := &p.pending[0]
	if !s.expired {
		p.breaker.Succeed(p.breaker.State().Epoch())
	}
	if s.call != nil {
		s.call.data = append(s.call.data[:0], response...)
	}
	p.reportLate(s, response, err)
	p.removeLocked(0, 1, err)
	if p.draining && p.written == 0 {
		p.wake()
	}
	return nil
}

// removeLocked ends pending[from:to] with the outcome err.
func (p *peer) removeLocked(from, to int, err error) {
	for i := from; i < to; i++ {
		p.bytes -= p.pending[i].size
		p.pending[i].finish(err)
	}
	p.written -= max(min(to, p.written)-from, 0)
	p.pending = slices.Delete(p.pending, from, to)
}

// abandon ends a call whose caller has stopped waiting, unless it already has an outcome. If
// blame is set, the call counts as a failure of the peer.
func (p *peer) abandon(c *call, cause error, timedOut, blame bool) {
	p.mu.Lock()
	i := slices.IndexFunc(p.pending, func(s pendingCall) bool { return s.call == c })
	if blame && i >= 0 {
		p.pending[i].expired = true
		p.failLocked(p.pending[i].started)
	}
	switch {
	case i >= p.written:
		p.removeLocked(i, i+1, notSent(cause))
	case i >= 0 && timedOut:
		p.timeOutLocked(&p.pending[i])
	case i >= 0:
		p.pending[i].finish(unknown(cause))
	}
	if blame && p.breaker.State().Open() {
		p.markStalledLocked()
	}
	p.mu.Unlock()
}

// expire ends the calls that have timed out, and sets the timer for the next one.
func (p *peer) expire() {
	p.mu.Lock()
	now, timeout := p.f.now(), int64(p.timeout())
	p.armed = false
	due := 0
	for ; due < len(p.pending); due++ {
		s := &p.pending[due]
		if left := timeout - (now - s.started); left > 0 {
			p.armed = true
			p.timer.Reset(time.Duration(left))
			break
		}
		if !s.expired {
			s.expired = true
			p.failLocked(s.started)
			if p.f.cfg.TripOnSilence && s.started-p.pending[0].started >= timeout {
				p.breaker.Trip(now)
			}
			if due < p.written {
				p.timeOutLocked(s)
			}
		}
	}
	// If expired requests fill the pipeline, no later call can fail and open the breaker.
	stuck := due > 0 && due == len(p.pending) && (due == maxPending || p.bytes > maxPendingBytes/2 || p.writing)
	if due > p.written {
		p.removeLocked(p.written, due, notSent(context.DeadlineExceeded))
	}
	if stuck || p.breaker.State().Open() {
		p.markStalledLocked()
	}
	p.mu.Unlock()
}

// markStalledLocked makes run replace the stream, if there is one.
func (p *peer) markStalledLocked() {
	if p.conn != nil {
		p.stalled, p.draining = true, true
		p.conn.SetWriteDeadline(time.Now()) // ends a blocked write
		p.wake()
	}
}

// timeOutLocked ends the call of a written request, whose response may still arrive.
func (p *peer) timeOutLocked(s *pendingCall) {
	if s.call != nil && p.f.cfg.Late != nil {
		s.request = slices.Clone(s.call.data[headerSize:])
	}
	s.finish(unknown(context.DeadlineExceeded))
}

// failLocked records a failure. Opening the breaker retires the stream and ends its calls, so
// none outlives its epoch.
func (p *peer) failLocked(started int64) {
	now := p.f.now()
	p.breaker.CloseIfIdle(now)
	p.breaker.Fail(p.breaker.State().Epoch(), started, now)
}
