package forward

import (
	"context"
	"net"
	"slices"
	"time"
)

// A stream that has stopped answering is replaced, because its connection may be dead. But the peer may
// only have stalled, and only its replies say what it has executed. So the stream is retired: it takes no
// more requests, and is read until it has answered them all.
const (
	maxRetired    = 64 // streams per peer
	maxRetirement = time.Hour
)

// retire ends the calls on conn and leaves it open for their replies. broken is closed when its reader
// has returned. If there is nothing to wait for, retire does nothing and reports false.
func (p *peer) retire(conn net.Conn, broken <-chan struct{}) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	expectsReplies := p.conn == conn && p.written > 0
	if !expectsReplies || p.f.cfg.Late == nil || len(p.retired) == maxRetired {
		return false
	}
	for i := range p.written {
		p.timeOutLocked(&p.pending[i])
	}
	p.disconnectLocked()
	p.retired[conn] = slices.Clone(p.pending[:p.written])
	p.removeLocked(0, p.written, unknown(context.DeadlineExceeded))
	p.f.wg.Go(func() {
		select {
		case <-broken:
		case <-p.f.ctx.Done(): // not p.ctx: a member that was declared dead can return
		case <-time.After(maxRetirement):
		}
		conn.Close()
		<-broken
	})
	return true
}

// reportLate passes a reply to Config.Late if its call has timed out.
func (p *peer) reportLate(s *pendingCall, response []byte, err error) {
	if s.lateRequest == nil || err != nil {
		return
	}
	request := s.lateRequest
	kept := slices.Clone(response)
	age := time.Duration(p.f.now() - s.started)
	p.f.wg.Go(func() { p.f.cfg.Late(p.f.ctx, p.member, request, kept, age) })
}
