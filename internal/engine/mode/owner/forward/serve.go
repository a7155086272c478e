package forward

import (
	"bufio"
	"context"
	"io"
	"net"
	"time"
)

// Serve answers the requests on a stream until it breaks or the Forwarder is closed. Use it as
// cluster.Config.Stream.
func (f *Forwarder) Serve(from uint64, conn net.Conn) {
	f.accepted.Store(true)
	f.mu.Lock()
	if f.ctx.Err() == nil { // otherwise Close may already be waiting, and answer executes nothing
		f.wg.Add(1)
		defer f.wg.Done()
	}
	f.mu.Unlock()

	interrupted := make(chan struct{})
	stop := context.AfterFunc(f.ctx, func() {
		conn.SetReadDeadline(time.Now())
		conn.SetWriteDeadline(time.Now().Add(f.linger()))
		close(interrupted)
	})
	defer stop()
	allAnswered := f.answer(from, conn)
	if !allAnswered || f.ctx.Err() == nil {
		return
	}
	// This node is closing, and can promise that it has executed no unanswered request.
	<-interrupted // or its read deadline could replace the one below
	if _, err := conn.Write(appendFrame(nil, kindClosing, nil)); err == nil {
		// Closing a socket with unread input could discard that frame.
		conn.SetReadDeadline(time.Now().Add(f.linger()))
		io.Copy(io.Discard, conn)
	}
}

// Accepted reports whether a peer has ever opened a stream to this node.
func (f *Forwarder) Accepted() bool { return f.accepted.Load() }

// linger is how long Close waits for a peer.
func (f *Forwarder) linger() time.Duration { return min(f.cfg.Timeout, 250*time.Millisecond) }

// answer executes requests, and writes the replies whenever it runs out of input. When it
// stops, it reports whether every executed request has been answered.
func (f *Forwarder) answer(from uint64, conn io.ReadWriter) bool {
	r := bufio.NewReaderSize(conn, bufferSize)
	var out, response []byte
	write := func() (ok bool) {
		_, err := conn.Write(out)
		out = reuse(out)
		return err == nil
	}
	for len(out) > 0 || f.ctx.Err() == nil { // after Close, go on until the replies in out are written
		kind, request, err := readFrame(r)
		if err != nil {
			if err == errMalformed {
				f.malformed.Add(1)
			}
			break
		}
		isRequest := kind == kindRequest || kind == kindWaitingRequest
		for handle := isRequest; handle; {
			var again <-chan struct{}
			response, again, err = f.cfg.Handle(from, request, reuse(response))
			if again == nil || kind != kindWaitingRequest {
				break
			}
			if len(out) > 0 && !write() { // earlier replies must not wait
				return false
			}
			handle = f.await(again)
		}
		switch {
		case !isRequest || err != nil:
			f.malformed.Add(1)
			out = appendFrame(out, kindRejected, nil)
		case len(response) > MaxPayload: // it was executed, so kindRejected would be untrue
			return false
		default:
			f.served.Add(1)
			out = appendFrame(out, kindResponse, response)
		}
		if (len(out) >= bufferSize || !hasFrame(r)) && !write() {
			return false
		}
	}
	return len(out) == 0
}

// await waits until again is closed. It reports false if the Forwarder is closed first.
func (f *Forwarder) await(again <-chan struct{}) bool {
	select {
	case <-again:
		return true
	case <-f.ctx.Done():
		return false
	}
}
