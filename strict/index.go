package strict

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

// The index maps a hold's ID to its limit and key, so that any node can settle it. Writing, reading and deleting an
// entry takes three calls. A guard of package authlimit settles its own holds, three for each login, so their entries
// stay in memory. They cost no calls, and the holds themselves are still in Redis.

// A privateEntry is the index entry of a hold that only this process settles.
type privateEntry struct {
	text   string
	expiry *time.Timer
}

// settleGrace is how long a hold can still be settled after it expires, as on a node with the
// default PartitionMemory.
const settleGrace = 20 * time.Minute

// writeIndex writes an index entry for each hold in a group, so that it can be settled by ID.
// An entry has three lines: the limit, its name and the Redis key of the record.
func (s *Store) writeIndex(ctx context.Context, g *group) error {
	for i := range g.requests {
		req := &g.requests[i]
		if req.verb != verbHold || req.n == 0 {
			continue
		}
		l := req.plan.limit
		id := req.hold
		text := l.WithBan(0).String() + "\n" + l.Name + "\n" + req.key
		if req.private {
			s.privateHolds.Store(id, privateEntry{text, time.AfterFunc(req.ttl+settleGrace, func() { s.privateHolds.Delete(id) })})
			continue
		}
		ms := strconv.FormatInt((micros(req.ttl+settleGrace)+999)/1000, 10)
		if _, err := s.run(ctx, s.scripts.index, []string{s.holdKey(id.String())}, []string{"set", text, ms}); err != nil {
			return err
		}
	}
	return nil
}

// parseIndexEntry parses an index entry into a request for the hold's limit and key.
func (s *Store) parseIndexEntry(text string) (request, bool) {
	limit, rest, _ := strings.Cut(text, "\n")
	name, key, ok := strings.Cut(rest, "\n")
	l, err := stint.ParseLimit(limit)
	if !ok || err != nil {
		return request{}, false
	}
	p, err := s.plan(l.WithName(name))
	if err != nil {
		return request{}, false
	}
	return request{plan: p, key: key}, true
}

// readIndex returns a hold's index entry, or "".
func (s *Store) readIndex(ctx context.Context, id stint.HoldID) (string, error) {
	if entry, found := s.privateHolds.Load(id); found {
		return entry.(privateEntry).text, nil
	}
	return s.run(ctx, s.scripts.index, []string{s.holdKey(id.String())}, []string{"get"})
}

// dropIndex deletes a hold's index entry. A failure is harmless, because the entry has a TTL.
func (s *Store) dropIndex(ctx context.Context, id stint.HoldID) {
	if entry, found := s.privateHolds.LoadAndDelete(id); found {
		entry.(privateEntry).expiry.Stop()
		return
	}
	_, _ = s.run(ctx, s.scripts.index, []string{s.holdKey(id.String())}, []string{"del"})
}
