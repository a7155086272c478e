package strict

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
)

// A process that is frozen, as a serverless function is between requests, sends no keepalives. Redis
// or a proxy may drop its connections meanwhile. A script cannot be retried safely, so the first call
// after a freeze checks the connections before it uses them.

const (
	minFreeze  = 900 * time.Millisecond // Redis's shortest idle timeout is a second
	awakeEvery = 250 * time.Millisecond
)

// freezes counts the times that the process did not run.
type freezes struct {
	awakeAt atomic.Int64  // Unix ns, because the monotonic clock can stop with the process
	seen    atomic.Uint64 // freezes so far; keepAlive also counts each idle period as one
	checked atomic.Uint64 // the value of seen when the last check of the connections began

	check chan struct{} // guarded by link.mu; closed when the running check ends
}

// observe notes that the process is running, and returns how often it has been frozen.
func (f *freezes) observe() uint64 {
	now := time.Now().UnixNano()
	gap := time.Duration(now - f.awakeAt.Load()).Abs()
	if gap > minFreeze {
		f.seen.Add(1) // first, so that no caller finds a recent time and the old count
	}
	if gap > awakeEvery/2 { // every call gets here, and most need not write
		f.awakeAt.Store(now)
	}
	return f.seen.Load()
}

// watchFreezes keeps an idle process from seeming frozen.
func (l *link) watchFreezes() {
	for l.sleep(awakeEvery) {
		l.freezes.observe()
		l.keepAlive()
		l.workers.trim()
	}
}

// Refresh (for store authors) checks the connections that [Open] has made if the process has been frozen for
// about a second, or the store unused for two, and replaces those that were dropped. Otherwise it returns at
// once. Every call does this first. A node calls Refresh itself, so that reconnecting does not count towards
// its StrictTimeout. For a Store created with [New], it calls the same method of a [PooledClient].
func (s *Store) Refresh(ctx context.Context) {
	if s.pooled != nil {
		s.pooled.Refresh(ctx)
	}
	if l, ok := s.client.(*link); ok {
		l.refresh(ctx)
	}
}

// dialPatience is the time for replacing a connection, as a multiple of that for a reply: one round trip
// each to find it dead, for TCP, for TLS, for the handshake and for a sentinel or the slots.
const dialPatience = 5

// refresh waits for a check of the connections that began after the last freeze.
func (l *link) refresh(ctx context.Context) {
	f := &l.freezes
	l.activity.use()
	seen := f.observe()
	if f.checked.Load() >= seen {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialPatience*time.Duration(l.patience.Load()))
	defer cancel()
	for f.checked.Load() < seen {
		select {
		case <-l.startCheck():
		case <-ctx.Done():
			return
		case <-l.ctx.Done():
			return
		}
	}
}

// startCheck checks the connections unless that is in progress, and returns a channel that is closed at
// the end.
func (l *link) startCheck() <-chan struct{} {
	f := &l.freezes
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.check != nil || l.closed {
		return f.check
	}
	done := make(chan struct{})
	seen := f.seen.Load()
	f.check = done
	l.done.Go(func() {
		c := l.client.Load()
		needsNewClient := c == nil || l.redial.Swap(false) || !l.responds(*c)
		if needsNewClient && l.connect() != nil {
			l.redial.Store(true)
			l.wake()
		}
		f.checked.Store(seen)
		l.mu.Lock()
		defer l.mu.Unlock()
		f.check = nil
		close(done)
	})
	return done
}

// responds reports whether c gets a reply in time from every server that was up.
func (l *link) responds(c rueidis.Client) bool {
	ctx, cancel := context.WithTimeout(l.ctx, time.Duration(l.patience.Load()))
	defer cancel()
	commands := []rueidis.Completed{c.B().Ping().Build()}
	if t := l.topology.Load(); t != nil {
		commands = nil
		for _, s := range t.shards {
			if s.isUp() {
				commands = append(commands, s.probeCommand(c))
			}
		}
	}
	replies := make(chan error, len(commands))
	for _, command := range commands {
		l.spawn(func() { replies <- c.Do(l.ctx, command).NonRedisError() }) // ends when c is closed, at the latest
	}
	for range commands {
		select {
		case err := <-replies:
			if err != nil {
				return false
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}
