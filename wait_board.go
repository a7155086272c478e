package stint

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/stint-go/stint/internal/engine/turns"
)

// A logBoard replicates the claims on one key through the log.
type logBoard struct {
	l    *Limiter
	hash uint64
}

// Read implements [turns.Board].
func (b logBoard) Read() []turns.Claim {
	n := b.l.node
	if !n.engine.MayHaveClaims(n.now()) {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.engine.Claims(n.now(), b.l.state.table, b.hash)
}

// Post implements [turns.Board].
func (b logBoard) Post(own turns.Claim, ttl time.Duration) (claims []turns.Claim) {
	n, limit := b.l.node, b.l.state.table
	n.withEngine(func(now int64) {
		n.engine.PostClaim(now, limit, b.hash, own, int64(ttl))
		claims = n.engine.Claims(now, limit, b.hash)
	})
	return claims
}

// A claimStore is a [Store] that orders the waiters of different nodes.
type claimStore interface {
	Claims(ctx context.Context, l Limit, key, node, claim string, ttl time.Duration) ([]string, error)
}

// A storeBoard keeps the claims on one key in the store, for one waiter.
type storeBoard struct {
	ctx   context.Context
	l     *Limiter
	store claimStore
	key   string
}

// Read implements [turns.Board].
func (b storeBoard) Read() []turns.Claim { return b.exchange(b.ctx, "", "", 0) }

// Post implements [turns.Board].
func (b storeBoard) Post(own turns.Claim, ttl time.Duration) []turns.Claim {
	ctx := b.ctx
	if ttl < turns.ClaimTTL { // a waiter that gives up must still withdraw the claim
		ctx = context.WithoutCancel(ctx)
	}
	return b.exchange(ctx, strconv.FormatUint(own.Node, 10), fmt.Sprint(own.Ticket, own.N), ttl)
}

func (b storeBoard) exchange(ctx context.Context, node, claim string, ttl time.Duration) (claims []turns.Claim) {
	var lines []string
	err := b.l.node.strict.Call(ctx, func(ctx context.Context) (err error) {
		lines, err = b.store.Claims(ctx, b.l.Limit().WithName(b.l.state.name), b.key, node, claim, ttl)
		return backendError(err)
	})
	if err != nil {
		return nil
	}
	for _, line := range lines {
		var c turns.Claim
		if _, err := fmt.Sscan(line, &c.Node, &c.Ticket, &c.N); err == nil && c.Ticket >= 0 && c.N > 0 {
			claims = append(claims, c)
		}
	}
	return claims
}
