package strict

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
	"github.com/stint-go/stint"
)

// A Client runs scripts on Redis. [Open] makes one; an application that holds a client of
// its own can hand it to [New]: each method is one command, answered by a bulk string, and
// errors of Redis keep their text, NOSCRIPT above all. Commands must not be repeated by
// themselves after an error, or a take may be made twice. All keys of a call have one hash
// slot. It is safe for concurrent use.
type Client interface {
	// EvalSha runs a script by its SHA-1: EVALSHA.
	EvalSha(ctx context.Context, sha string, keys, args []string) (string, error)
	// Eval runs a script by its text: EVAL. Redis knows it from then on.
	Eval(ctx context.Context, text string, keys, args []string) (string, error)
	// Ping asks whether Redis is there: PING.
	Ping(ctx context.Context) error
}

const (
	mendEvery   = 100 * time.Millisecond // between two attempts to get a connection back
	mendTimeout = 2 * time.Second        // of one
	maxStraight = 512                    // callers at once that go straight to rueidis, whose queue of 1024 keeps whoever finds it full
	maxAsking   = 64                     // others that ask at once
)

// link is the Client of Open. While all goes well its callers go straight to rueidis. After
// a failure, and in a crowd, where that may dial or wait for a full queue and so keep a
// caller past his deadline, they wait for it from outside, a few at a time. One goroutine
// sees to it that the connection comes back.
type link struct {
	option   rueidis.ClientOption
	client   atomic.Pointer[rueidis.Client]
	well     atomic.Bool
	straight atomic.Int64  // callers that went straight to rueidis
	asking   chan struct{} // holds one for each other

	ctx     context.Context // until Close
	cancel  context.CancelFunc
	closing sync.Once

	mu      sync.Mutex // guards what follows; nothing is called while it is held
	mending bool
	closed  bool
	why     error // there is no client
	done    sync.WaitGroup
}

func openLink(o rueidis.ClientOption) *link {
	l := &link{option: o, asking: make(chan struct{}, maxAsking)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	if l.connect() != nil {
		l.mend()
	} else {
		l.well.Store(true)
	}
	return l
}

// connect makes the client. That of a single server is there at once, connected or not.
func (l *link) connect() error {
	c, err := rueidis.NewClient(l.option)
	if c != nil {
		l.client.Store(&c)
	}
	l.mu.Lock()
	l.why = err
	l.mu.Unlock()
	return err
}

// mend has the connection come back, unless that is under way.
func (l *link) mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mending || l.closed {
		return
	}
	l.mending = true
	l.done.Add(1)
	go l.mendLoop()
}

func (l *link) mendLoop() {
	defer l.done.Done()
	tick := time.NewTicker(mendEvery)
	defer tick.Stop()
	for !l.mended() {
		select {
		case <-tick.C:
		case <-l.ctx.Done():
			return
		}
	}
}

func (l *link) mended() bool {
	c := l.client.Load()
	if c == nil {
		if l.connect() != nil {
			return false
		}
		c = l.client.Load()
	}
	ctx, cancel := context.WithTimeout(l.ctx, mendTimeout)
	defer cancel()
	if err := (*c).Do(ctx, (*c).B().Ping().Build()).NonRedisError(); err != nil {
		return false
	}
	l.mu.Lock()
	l.mending = false
	l.mu.Unlock()
	l.well.Store(true)
	return true
}

// Close ends all connections, and waits for the goroutines.
func (l *link) Close() { l.closing.Do(l.end) }

func (l *link) end() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.cancel()
	l.done.Wait()
	if c := l.client.Load(); c != nil {
		(*c).Close()
	}
	for range maxAsking { // nobody asks any more
		l.asking <- struct{}{}
	}
}

// EvalSha implements Client.
func (l *link) EvalSha(ctx context.Context, sha string, keys, args []string) (string, error) {
	c, err := l.ready(ctx)
	if err != nil {
		return "", err
	}
	return l.do(ctx, c, c.B().Evalsha().Sha1(sha).Numkeys(int64(len(keys))).Key(keys...).Arg(args...).Build())
}

// Eval implements Client.
func (l *link) Eval(ctx context.Context, text string, keys, args []string) (string, error) {
	c, err := l.ready(ctx)
	if err != nil {
		return "", err
	}
	return l.do(ctx, c, c.B().Eval().Script(text).Numkeys(int64(len(keys))).Key(keys...).Arg(args...).Build())
}

// Ping implements Client.
func (l *link) Ping(ctx context.Context) error {
	c, err := l.ready(ctx)
	if err == nil {
		_, err = l.do(ctx, c, c.B().Ping().Build())
	}
	return err
}

var (
	errClosed  = errors.New("the store is closed: open a new one")
	errNoReply = errors.New("the server did not respond")
)

// ready is the client, if there is any sense in asking it.
func (l *link) ready(ctx context.Context) (rueidis.Client, error) {
	c := l.client.Load()
	if c == nil {
		return nil, l.absent()
	}
	if l.ctx.Err() != nil {
		return nil, &stint.StoreError{Cause: stint.CauseOther, Err: errClosed}
	}
	if err := ctx.Err(); err != nil {
		return nil, &stint.StoreError{Cause: stint.CauseTimeout, Err: err}
	}
	return *c, nil
}

// do sends a command.
func (l *link) do(ctx context.Context, c rueidis.Client, command rueidis.Completed) (string, error) {
	if l.straight.Add(1) <= maxStraight && l.well.Load() {
		defer l.straight.Add(-1) // after well is false, if this fails: its place in the queue may stay taken
		return l.sent(ctx, c.Do(ctx, command))
	}
	l.straight.Add(-1)
	return l.aside(ctx, c, command)
}

// absent is why there is no client yet, of a cluster or sentinels that could not be found.
func (l *link) absent() error {
	l.mu.Lock()
	err := l.why
	l.mu.Unlock()
	l.mend()
	return &stint.StoreError{Cause: causeOfAbsence(err), Err: err}
}

func causeOfAbsence(err error) stint.Cause {
	var e *stint.StoreError
	if errors.As(known(err), &e) {
		return e.Cause
	}
	if c, _ := told(err); c != stint.CauseOther {
		return c
	}
	if c, _ := unsaid(context.Background(), err); c != stint.CauseOther {
		return c
	}
	return stint.CauseDown
}

// sent notes whether there was an answer, of whatever kind.
func (l *link) sent(ctx context.Context, r rueidis.RedisResult) (string, error) {
	text, err := r.ToString()
	if r.NonRedisError() == nil {
		if !l.well.Load() {
			l.well.Store(true)
		}
		if err != nil && l.option.ForceSingleClient && code(err) == "MOVED" {
			err = fmt.Errorf("%w (the server is part of a Redis Cluster: add ?cluster=true to the URL)", err)
		}
		return text, err
	}
	if !errors.Is(err, context.Canceled) {
		l.well.Store(false)
		l.mend()
	}
	return text, known(err)
}

// known gives those errors of rueidis a cause that are its own.
func known(err error) error {
	switch {
	case errors.Is(err, rueidis.ErrNoSlot), errors.Is(err, rueidis.ErrNoAddr):
		return &stint.StoreError{Cause: stint.CauseDown, Err: err}
	case errors.Is(err, rueidis.ErrClosing): // while it was asked, or before
		return &stint.StoreError{Cause: stint.CauseRefused, Unknown: true, Err: err}
	}
	return err
}

// result is what a command came to.
type result struct {
	text string
	err  error
}

// aside is do where that may take longer than the caller has: it returns when the context ends.
func (l *link) aside(ctx context.Context, c rueidis.Client, command rueidis.Completed) (string, error) {
	select {
	case l.asking <- struct{}{}:
	case <-l.ctx.Done():
		return "", &stint.StoreError{Cause: stint.CauseOther, Err: errClosed}
	case <-ctx.Done():
		return "", &stint.StoreError{Cause: stint.CauseTimeout, Err: errors.Join(errNoReply, ctx.Err())}
	}
	answered := make(chan result, 1)
	go func() { // ends with its command: when it is answered, or its connection is given up
		text, err := l.sent(ctx, c.Do(ctx, command))
		answered <- result{text, err}
		<-l.asking
	}()
	select {
	case r := <-answered:
		return r.text, r.err
	case <-ctx.Done():
		return "", &stint.StoreError{Cause: stint.CauseTimeout, Unknown: true, Err: errors.Join(errNoReply, ctx.Err())}
	}
}
