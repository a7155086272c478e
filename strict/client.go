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

// A Client runs scripts on Redis. [Open] creates its own. To reuse another Redis client, such as
// go-redis, write an adapter that implements Client and pass it to [New].
//
// Each method sends one command; scripts reply with a bulk string. All keys in a call are in one
// hash slot. An implementation must be safe for concurrent use and must preserve the text of
// Redis errors, especially NOSCRIPT. It must not retry commands, because a retry could consume
// events twice.
type Client interface {
	// EvalSha runs a cached script with EVALSHA.
	EvalSha(ctx context.Context, sha string, keys, args []string) (string, error)
	// Eval runs a script with EVAL, which also caches it.
	Eval(ctx context.Context, text string, keys, args []string) (string, error)
	// Ping sends PING.
	Ping(ctx context.Context) error
}

const (
	reconnectEvery   = 100 * time.Millisecond // time between reconnection attempts
	reconnectTimeout = 2 * time.Second        // timeout of one attempt
	maxDirect        = 512                    // concurrent direct calls; rueidis blocks once its queue of 1024 is full
	maxAsync         = 64                     // concurrent calls through a goroutine
)

// link is the Client that Open creates. While it is healthy, callers use rueidis directly. After
// a failure or under heavy load, rueidis may block past the caller's deadline on a dial or a
// full queue, so a bounded number of goroutines make the calls instead. One further goroutine
// reconnects.
type link struct {
	option  rueidis.ClientOption
	client  atomic.Pointer[rueidis.Client]
	healthy atomic.Bool
	direct  atomic.Int64  // direct calls in progress
	async   chan struct{} // semaphore for calls through a goroutine

	ctx     context.Context // until Close
	cancel  context.CancelFunc
	closing sync.Once

	mu           sync.Mutex // guards what follows; nothing is called while it is held
	reconnecting bool
	closed       bool
	why          error // the last connection error
	done         sync.WaitGroup
}

func openLink(o rueidis.ClientOption) *link {
	l := &link{option: o, async: make(chan struct{}, maxAsync)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	if l.connect() != nil {
		l.reconnect()
	} else {
		l.healthy.Store(true)
	}
	return l
}

// connect creates the client. For a single server, rueidis returns one even if dialing fails.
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

// reconnect starts the reconnection loop unless it is running.
func (l *link) reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reconnecting || l.closed {
		return
	}
	l.reconnecting = true
	l.done.Add(1)
	go l.reconnectLoop()
}

func (l *link) reconnectLoop() {
	defer l.done.Done()
	tick := time.NewTicker(reconnectEvery)
	defer tick.Stop()
	for !l.tryReconnect() {
		select {
		case <-tick.C:
		case <-l.ctx.Done():
			return
		}
	}
}

func (l *link) tryReconnect() bool {
	c := l.client.Load()
	if c == nil {
		if l.connect() != nil {
			return false
		}
		c = l.client.Load()
	}
	ctx, cancel := context.WithTimeout(l.ctx, reconnectTimeout)
	defer cancel()
	if err := (*c).Do(ctx, (*c).B().Ping().Build()).NonRedisError(); err != nil {
		return false
	}
	l.mu.Lock()
	l.reconnecting = false
	l.mu.Unlock()
	l.healthy.Store(true)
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
	for range maxAsync { // wait for calls in progress
		l.async <- struct{}{}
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

// ready returns the client, or an error if a call cannot succeed.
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
	if l.direct.Add(1) <= maxDirect && l.healthy.Load() {
		defer l.direct.Add(-1) // after a failure has cleared healthy: the queue slot may still be in use
		return l.sent(ctx, c.Do(ctx, command))
	}
	l.direct.Add(-1)
	return l.doAsync(ctx, c, command)
}

// absent returns the error for a cluster or sentinels that have not been reached yet.
func (l *link) absent() error {
	l.mu.Lock()
	err := l.why
	l.mu.Unlock()
	l.reconnect()
	return &stint.StoreError{Cause: causeOfAbsence(err), Err: err}
}

func causeOfAbsence(err error) stint.Cause {
	var e *stint.StoreError
	if errors.As(known(err), &e) {
		return e.Cause
	}
	if c, _ := replyCause(err); c != stint.CauseOther {
		return c
	}
	if c, _ := networkCause(context.Background(), err); c != stint.CauseOther {
		return c
	}
	return stint.CauseDown
}

// sent updates the link's health. Any reply from Redis, even an error, counts as healthy.
func (l *link) sent(ctx context.Context, r rueidis.RedisResult) (string, error) {
	text, err := r.ToString()
	if r.NonRedisError() == nil {
		if !l.healthy.Load() {
			l.healthy.Store(true)
		}
		if err != nil && l.option.ForceSingleClient && code(err) == "MOVED" {
			err = fmt.Errorf("%w (the server is part of a Redis Cluster: add ?cluster=true to the URL)", err)
		}
		return text, err
	}
	if !errors.Is(err, context.Canceled) {
		l.healthy.Store(false)
		l.reconnect()
	}
	return text, known(err)
}

// known classifies the errors that rueidis itself defines.
func known(err error) error {
	switch {
	case errors.Is(err, rueidis.ErrNoSlot), errors.Is(err, rueidis.ErrNoAddr):
		return &stint.StoreError{Cause: stint.CauseDown, Err: err}
	case errors.Is(err, rueidis.ErrClosing): // before or during the call
		return &stint.StoreError{Cause: stint.CauseRefused, Unknown: true, Err: err}
	}
	return err
}

// result is the outcome of a command.
type result struct {
	text string
	err  error
}

// doAsync sends a command from a goroutine, so that it can return as soon as ctx ends.
func (l *link) doAsync(ctx context.Context, c rueidis.Client, command rueidis.Completed) (string, error) {
	select {
	case l.async <- struct{}{}:
	case <-l.ctx.Done():
		return "", &stint.StoreError{Cause: stint.CauseOther, Err: errClosed}
	case <-ctx.Done():
		return "", &stint.StoreError{Cause: stint.CauseTimeout, Err: errors.Join(errNoReply, ctx.Err())}
	}
	answered := make(chan result, 1)
	go func() { // exits on a reply or when the connection is dropped
		text, err := l.sent(ctx, c.Do(ctx, command))
		answered <- result{text, err}
		<-l.async
	}()
	select {
	case r := <-answered:
		return r.text, r.err
	case <-ctx.Done():
		return "", &stint.StoreError{Cause: stint.CauseTimeout, Unknown: true, Err: errors.Join(errNoReply, ctx.Err())}
	}
}
