package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	maxWarnings = 1024             // causes and peers remembered
	warningsTTL = 10 * time.Minute // minimum time before a full set is cleared
)

// peerLog logs problems with peers. The first occurrence of each cause and peer is a
// warning. Repeats, and anything beyond maxWarnings, go to debug level, so that an
// attacker cannot flood the log even from many addresses.
type peerLog struct {
	logger *slog.Logger

	mu    sync.Mutex
	seen  map[[2]string]struct{}
	since time.Time // when the first entry was added to seen
}

func newPeerLog(l *slog.Logger) *peerLog {
	return &peerLog{logger: l, seen: make(map[[2]string]struct{})}
}

func (f *peerLog) log(peer, cause string, args ...any) {
	level := slog.LevelDebug
	if f.first(peer, cause) {
		level = slog.LevelWarn
	}
	f.logger.Log(context.Background(), level, cause, append([]any{"peer", peer}, args...)...)
}

// first records a cause for a peer, and reports whether it is new and there was room for it.
func (f *peerLog) first(peer, cause string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := [2]string{peer, cause}
	if _, ok := f.seen[key]; ok {
		return false
	}
	now := time.Now()
	if len(f.seen) >= maxWarnings {
		if now.Sub(f.since) < warningsTTL {
			return false
		}
		clear(f.seen)
	}
	if len(f.seen) == 0 {
		f.since = now
	}
	f.seen[key] = struct{}{}
	return true
}
