package tally_test

import (
	"context"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/redistest"
)

// redisState is what happens to a call.
type redisState string

const (
	up           redisState = "up"
	stalled      redisState = "stalled"       // it runs when the state ends, even if its caller has given up
	lateReplies  redisState = "late replies"  // it runs, and its reply arrives when the state ends
	lostReplies  redisState = "lost replies"  // it runs, and its connection breaks when the state ends
	lostRequests redisState = "lost requests" // its connection breaks when the state ends
	down         redisState = "down"
)

const redisDelay = 200 * time.Microsecond // each way

// redis is a strict.Client for a real server that goes by virtual time, and fails on demand.
type redis struct {
	*redistest.VirtualClient
	server  *redistest.Server
	history *history

	mu    sync.Mutex
	state redisState
	until time.Time
}

// startRedis must be called outside the bubble.
func startRedis(t *testing.T) *redis {
	server := redistest.Start(t)
	return &redis{VirtualClient: server.VirtualClient(), server: server}
}

// set begins a state, which ends after d.
func (r *redis) set(state redisState, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.record(everyAccount, "Redis: %s for %v", state, d)
	r.state, r.until = state, time.Now().Add(d)
}

// fail is set, but returns when the state has ended.
func (r *redis) fail(state redisState, d time.Duration) {
	r.set(state, d)
	time.Sleep(d)
}

// snapshot copies the data as a replica would, and returns a function that goes back to the copy.
func (r *redis) snapshot() (promote func()) {
	r.server.Do("EVAL", "for _, k in ipairs(redis.call('KEYS', '*')) do redis.call('COPY', k, k, 'DB', 1) end return 1", "0")
	return func() { r.server.Do("SWAPDB", "0", "1") }
}

func (r *redis) Ping(ctx context.Context) error {
	_, err := r.call(ctx, func() (string, error) { return "", nil })
	return err
}

func (r *redis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	keys, args = append([]string(nil), keys...), append([]string(nil), args...)
	return r.call(ctx, func() (string, error) { return r.VirtualClient.Eval(ctx, script, keys, args) })
}

func (r *redis) call(ctx context.Context, run func() (string, error)) (string, error) {
	var text string
	done := make(chan error, 1)
	go func() {
		var err error
		text, err = r.serve(run)
		time.Sleep(redisDelay)
		done <- err
	}()
	select {
	case err := <-done:
		return text, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (r *redis) serve(run func() (string, error)) (string, error) {
	time.Sleep(redisDelay)
	r.mu.Lock()
	state, left := r.state, time.Until(r.until)
	r.mu.Unlock()
	switch {
	case left <= 0:
	case state == down:
		return "", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	case state == stalled:
		time.Sleep(left)
	case state == lateReplies:
		defer time.Sleep(left)
	case state == lostReplies:
		run()
		fallthrough
	case state == lostRequests:
		time.Sleep(left)
		return "", io.EOF
	}
	return run()
}
