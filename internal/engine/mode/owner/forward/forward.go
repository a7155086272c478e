// Package forward sends requests to peers and returns their responses. Payloads are opaque.
//
// Requests to a peer are pipelined on one [cluster.Stream], behind a circuit breaker. A request
// is written at most once, and every error states whether the peer may have executed it.
//
// A peer answers a stream's requests in order. So a request that it may have to hold back goes on a second stream,
// where it delays only its own kind; see [Forwarder.CallWaiting].
package forward

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/internal/engine/latency"
)

// Every error from [Forwarder.Call] wraps one of these.
var (
	ErrNotSent = errors.New("request not delivered") // the peer has not executed it, and never will
	ErrUnknown = errors.New("outcome unknown")
)

// Kinds of [ErrNotSent] for which an immediate retry is pointless.
var (
	ErrCircuitOpen = notSent(errors.New("circuit breaker open"))
	ErrOverloaded  = notSent(errors.New("too many pending requests"))
	ErrRejected    = notSent(errors.New("malformed or too large"))
)

func notSent(cause error) error { return fmt.Errorf("%w: %w", ErrNotSent, cause) }
func unknown(cause error) error { return fmt.Errorf("%w: %w", ErrUnknown, cause) }

// Config configures a [Forwarder]. Only Late and TripOnSilence are optional.
type Config struct {
	Dial func(ctx context.Context, to uint64) (*cluster.Stream, error)

	// Handle executes a request and returns its response, appended to the empty buffer that it
	// is given. It must not keep either slice. An error means that the request was malformed and
	// had no effect. While it runs, the peer's later requests wait.
	//
	// If again is not nil, the request has had no effect, and may succeed once that channel is closed. Handle is then
	// called again for a request of CallWaiting. Any other gets the response.
	Handle func(from uint64, request, response []byte) (_ []byte, again <-chan struct{}, _ error)

	// Late is called, on a goroutine of its own, with a response that arrived after its call had
	// timed out. age is the time since that call began. Close cancels ctx and waits for it.
	Late func(ctx context.Context, from uint64, request, response []byte, age time.Duration)

	// TripOnSilence opens a breaker after two successive timeouts without any reply. It suits long
	// timeouts. One is not enough, because the caller may have stalled.
	TripOnSilence bool

	Timeout     time.Duration                 // bounds how long Close waits for a peer
	TimeoutFor  func(to uint64) time.Duration // for each call, including any dial; it must not block
	WaitTimeout func() time.Duration          // likewise, for CallWaiting
	Logger      *slog.Logger
	Name        func(peer uint64) string // for the log
}

// Forwarder sends and serves one node's requests. It is safe for concurrent use.
type Forwarder struct {
	cfg    Config
	start  time.Time
	ctx    context.Context // canceled by Close, under mu
	cancel context.CancelFunc
	wg     sync.WaitGroup
	calls  sync.Pool

	sent, served, failures, malformed atomic.Int64
	latency                           latency.Histogram
	accepted                          atomic.Bool

	mu    sync.RWMutex // taken before peer.mu
	peers map[lane]*peer
}

// A lane names one of the two streams to a member.
type lane struct {
	member uint64
	waits  bool // it has the requests of CallWaiting
}

// New returns a Forwarder. It has no goroutine or stream until it is used.
func New(cfg Config) *Forwarder {
	f := &Forwarder{cfg: cfg, start: time.Now(), peers: make(map[lane]*peer)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.calls.New = func() any { return &call{done: make(chan error, 1)} }
	return f
}

func (f *Forwarder) now() int64 { return int64(time.Since(f.start)) }

// Call sends request to a peer and returns into with the response appended. The two may
// overlap. It waits until ctx ends or the call times out, which it reports by wrapping
// [context.DeadlineExceeded]. The timeout is the peer's, unless callopt.WithFallback shortens it.
func (f *Forwarder) Call(ctx context.Context, to uint64, request, into []byte) ([]byte, error) {
	return f.call(ctx, lane{member: to}, kindRequest, request, into)
}

// CallWaiting is [Forwarder.Call] for a request that the peer holds back until it can answer, for at most
// Config.WaitTimeout.
func (f *Forwarder) CallWaiting(ctx context.Context, to uint64, request, into []byte) ([]byte, error) {
	return f.call(ctx, lane{member: to, waits: true}, kindWaitingRequest, request, into)
}

func (f *Forwarder) call(ctx context.Context, to lane, kind byte, request, into []byte) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return into, notSent(err)
	}
	if len(request) > MaxPayload {
		return into, ErrRejected
	}
	p := f.peer(to)
	if p == nil {
		return into, notSent(net.ErrClosed)
	}
	c := f.calls.Get().(*call)
	c.data = appendFrame(c.data, kind, request)
	started := f.now()
	err := p.roundTrip(ctx, c, started)
	if err == nil {
		into = append(into, c.data...)
		f.latency.Add(time.Duration(f.now() - started))
	} else if ctx.Err() == nil {
		f.failures.Add(1)
	}
	c.data = reuse(c.data)
	f.calls.Put(c)
	return into, err
}

// Connect dials a peer in the background, so that the first call does not have to.
func (f *Forwarder) Connect(to uint64) { f.peer(lane{member: to}) }

// ConnectWaiting is [Forwarder.Connect] for [Forwarder.CallWaiting].
func (f *Forwarder) ConnectWaiting(to uint64) { f.peer(lane{member: to, waits: true}) }

// peer returns the state for a peer, which it starts if necessary, or nil after Close.
func (f *Forwarder) peer(id lane) *peer {
	f.mu.RLock()
	p := f.peers[id]
	f.mu.RUnlock()
	if p != nil {
		return p
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.peers[id] == nil && f.ctx.Err() == nil {
		f.peers[id] = newPeer(f, id)
		f.wg.Go(f.peers[id].run)
	}
	return f.peers[id]
}

// Drop forgets a peer that is no longer a member. Requests that are already written can still
// be answered. It does not block.
func (f *Forwarder) Drop(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range []lane{{member: id}, {member: id, waits: true}} {
		if p := f.peers[l]; p != nil {
			delete(f.peers, l)
			p.cancel()
		}
	}
}

// Close ends all calls, tells peers that their unanswered requests were not executed, and waits
// for all goroutines. Config.Handle is not called after it returns.
func (f *Forwarder) Close() {
	f.mu.Lock()
	f.cancel()
	f.mu.Unlock()
	f.wg.Wait()
}

// Stats is a snapshot of a Forwarder's counters.
type Stats struct {
	Sent         int64 // requests written
	Served       int64 // peers' requests executed
	Failures     int64 // calls that failed before their context ended
	Malformed    int64 // frames dropped
	Pending      int   // requests queued or unanswered
	OpenCircuits int   // peers that all calls skip, or those with short budgets

	Latency    []latency.Bucket // of successful calls
	LatencySum time.Duration
}

// Stats returns the current counters.
func (f *Forwarder) Stats() Stats {
	s := Stats{
		Sent: f.sent.Load(), Served: f.served.Load(), Failures: f.failures.Load(), Malformed: f.malformed.Load(),
		Latency: f.latency.Buckets(), LatencySum: f.latency.Sum(),
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, p := range f.peers {
		p.mu.Lock()
		s.Pending += len(p.pending)
		if !p.waits && (p.breaker.State().Open() || p.slow.Open(f.now())) {
			s.OpenCircuits++
		}
		p.mu.Unlock()
	}
	return s
}
