package authlimit

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/budget"
)

// memoryEvents is the size of a memory's log. A full table keeps keys that have reached their limit, so a smaller
// log would let digests displace the counts of failures.
const memoryEvents = 1000

// A memory is a set of digests that expire. It is a sliding log with an event for each addition, so the cluster
// replicates, stores and evicts it like any limit. In doubt, a digest is absent, so that lost data grants no exemption.
type memory struct {
	log     budget.Limit
	limiter *stint.Limiter
}

// timeLeft returns how long id will be remembered, or 0 if it is not.
func (m *memory) timeLeft(ctx context.Context, id string) time.Duration {
	return timeLeft(m.log.Peek(ctx, id))
}

// estimate is timeLeft without a request to an owner, so it can miss the latest additions.
func (m *memory) estimate(ctx context.Context, id string) time.Duration {
	return timeLeft(m.log.Estimate(ctx, id))
}

func timeLeft(s budget.Status, err error) time.Duration {
	if err != nil || s.State == budget.Blocked {
		return 0
	}
	return s.ResetAfter
}

// add remembers id from now on, and reports whether it is certain that id was remembered already. Of parallel
// calls for a new id, one reports false.
func (m *memory) add(ctx context.Context, id string) (present bool) {
	// Not Charge, since a store receives parallel charges as one write, and none of them would seem to be the first.
	d, err := m.limiter.Take(ctx, id, 1)
	if err != nil || d.Source == stint.SourceFallback { // after a lost response, one addition can count twice
		return false
	}
	// A full table counts new keys in one shared entry, where each would seem present. A peek ignores that entry.
	return d.Remaining < memoryEvents-1 && m.timeLeft(ctx, id) > 0
}

// digest returns an HMAC of parts, in hexadecimal digits.
func digest(key []byte, parts ...string) string {
	mac := hmac.New(sha256.New, key)
	for _, part := range parts {
		fmt.Fprintf(mac, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// renewalDue reports whether a digest that is in use should be added again. Doing so at every use would cost
// a busy client a write, and an event in the log, per request.
func renewalDue(left, ttl time.Duration) bool { return left < ttl-ttl/4 }
