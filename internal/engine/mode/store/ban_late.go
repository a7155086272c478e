package store

import (
	"context"
	"strings"
	"sync"
	"time"
)

// unbansPerPass bounds the calls with which one limit's late unbans delay the flusher.
const unbansPerPass = 20

// lateUnbans are the keys whose ban this node has lifted or shortened while the backend failed. The backend's ban would
// outlast the nodes' record, and deny the key without being listed. So the flusher gives the backend the key's ban as
// the table has it by then, which includes later changes on other nodes.
//
// A node without gossip has none. It cannot know of later changes, and could lift a newer ban.
type lateUnbans struct {
	mu   sync.Mutex
	keys map[uint64]string // by hash; at most maxRetries
}

func (u *lateUnbans) add(hash uint64, key string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.keys == nil {
		u.keys = make(map[uint64]string)
	}
	if len(u.keys) < maxRetries {
		u.keys[hash] = strings.Clone(key)
	}
}

// takeAny removes and returns an arbitrary key.
func (u *lateUnbans) takeAny() (hash uint64, key string, found bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for hash, key := range u.keys {
		delete(u.keys, hash)
		return hash, key, true
	}
	return 0, "", false
}

func (u *lateUnbans) len() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.keys)
}

// flushUnbans sends some late unbans of each limit, and reports whether no call has failed.
func (c *Coordinator) flushUnbans(ctx context.Context) bool {
	for _, l := range c.strictLimits() {
		for range unbansPerPass {
			hash, key, found := l.lateUnbans.takeAny()
			if !found {
				break
			}
			if err := l.sendUnban(ctx, hash, key); err != nil && !keyUnusable(err) {
				l.lateUnbans.add(hash, key)
				return false
			}
		}
	}
	return true
}

// sendUnban bypasses [Coordinator.Call]. A backend that is out of memory still denies requests, and these failures
// must not open the breaker for those.
func (l *Limit) sendUnban(ctx context.Context, hash uint64, key string) error {
	start := l.c.executor.Now()
	if !l.handle.KeyInStore(hash, start) {
		return nil
	}
	defer l.forgetDenial(hash)
	ctx, cancel := l.c.withTimeout(ctx, l.c.timeoutFor(ctx))
	defer cancel()

	const automatic = false
	left := l.banLeft(hash)
	if err := l.c.cfg.Backend.Ban(ctx, l.specFor(l.policy.Load(), hash), key, time.Duration(left), automatic); err != nil {
		l.c.trackLateCall(err)
		return err
	}

	expected := left - (l.c.executor.Now() - start) - int64(time.Second)
	if l.banLeft(hash) < expected { // the call may have overwritten a concurrent unban
		l.lateUnbans.add(hash, key)
	}
	return nil
}

// closeUnbans makes a last attempt at the late unbans, and logs those that remain.
func (c *Coordinator) closeUnbans(ctx context.Context) {
	if !c.state().Open() {
		c.flushUnbans(ctx)
	}
	for _, l := range c.strictLimits() {
		if n := l.lateUnbans.len(); n > 0 {
			c.cfg.Logger.Warn("unbans did not reach the strict store: repeat them when it has recovered", "keys", n)
		}
	}
}
