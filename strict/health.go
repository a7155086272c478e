package strict

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file finds out whether Redis may lose, or has lost, the counts.

const (
	evictionEvery = 10 * time.Second // time between checks of the eviction policy
	markerTTL     = 32 * 24 * time.Hour
)

// EvictionPolicy returns the maxmemory-policy of a server that may evict keys, or "". It does no I/O. The
// policy is known only for a Store that [Open] has created and a node uses, and only if INFO is allowed.
func (s *Store) EvictionPolicy() string {
	if l, ok := s.client.(*link); ok && l.evicts.Load() != nil {
		return *l.evicts.Load()
	}
	return ""
}

// watchEviction checks the eviction policy until the link is closed, or a server forbids INFO.
func (l *link) watchEviction(log *slog.Logger) {
	for pause := time.Duration(0); l.sleep(pause); {
		replied, allowed := l.checkEviction(log)
		switch {
		case !replied:
			pause = time.Second
		case !allowed:
			return
		default:
			pause = evictionEvery
		}
	}
}

// checkEviction reads the servers' policies, and warns when one begins to allow eviction.
func (l *link) checkEviction(log *slog.Logger) (replied, allowed bool) {
	c := l.client.Load()
	if c == nil {
		return false, false
	}
	for addr, node := range (*c).Nodes() {
		ctx, cancel := context.WithTimeout(l.ctx, l.replyTimeout())
		r := node.Do(ctx, node.B().Info().Section("memory").Build())
		cancel()
		info, err := r.ToString()
		replied, allowed = replied || r.NonRedisError() == nil, allowed || err == nil || code(err) == "BUSY"
		_, policy, found := strings.Cut(info, "\nmaxmemory_policy:")
		policy, _, _ = strings.Cut(policy, "\r")
		if !found || policy == "noeviction" || strings.Contains(info, "\nmaxmemory:0\r") {
			continue
		}
		if l.evicts.Swap(&policy) == nil {
			log.Warn("Redis may evict keys, which resets strict limits: set maxmemory-policy to noeviction", "server", addr, "policy", policy)
		}
		return true, true
	}
	if allowed {
		l.evicts.Store(nil)
	}
	return replied, allowed
}

// A marker is the value of a key that lua/marker.lua maintains.
type marker struct {
	created, calls int64
	process        string
}

// markers are those that a Store has seen last.
type markers struct {
	mu     sync.Mutex // held over a check, so that replies are in order
	byKey  map[string]marker
	losses int64
}

// DataLosses returns how many of its calls have found that a server may have lost data since the previous
// one: it has restarted or failed over, or has older data or none. It writes one key per server. A node that does not
// gossip calls it every few seconds. Any error is a [*stint.StoreError]; the count is still valid.
func (s *Store) DataLosses(ctx context.Context) (int64, error) {
	m := &s.markers
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byKey == nil {
		m.byKey = make(map[string]marker)
	}
	var errs []error
	for _, key := range s.markerKeys() {
		var now marker
		text, err := s.run(ctx, s.scripts.marker, []string{key}, []string{strconv.FormatInt(markerTTL.Milliseconds(), 10)})
		if err == nil {
			_, err = fmt.Sscanf(text, "%d %d %s", &now.created, &now.calls, &now.process)
		}
		if err != nil {
			errs = append(errs, failure(ctx, err))
			continue
		}
		if before, ok := m.byKey[key]; ok && (now.created != before.created || now.calls <= before.calls || now.process != before.process) {
			m.losses++
		}
		m.byKey[key] = now
	}
	return m.losses, errors.Join(errs...)
}

// markerKeys returns a key on each primary that is up.
func (s *Store) markerKeys() (keys []string) {
	l, ok := s.client.(*link)
	if !ok || l.topology.Load() == nil {
		return []string{s.prefix + ":marker:{0}"}
	}
	for _, shard := range l.topology.Load().shards {
		if shard.down.Load() == nil {
			keys = append(keys, s.prefix+":marker:{"+shard.probeKey+"}")
		}
	}
	return keys
}
