package store

import (
	"context"
	"strings"
)

// A partialOutage is a key on a part of the backend that has failed while the rest works, so that the
// breaker stays closed. It is immutable.
//
// The node checks that one key every second, and lists a store problem until it works. Pending writes to the failed
// part are also retried every second.
type partialOutage struct {
	limit *Limit
	key   string
	hash  uint64
	err   error // of the last check; nil until one has confirmed the outage
}

// suspectPart notes a partial failure of r, unless one is being checked already.
func (c *Coordinator) suspectPart(r *BackendRequest) {
	if c.partialOutage.Load() == nil {
		c.partialOutage.CompareAndSwap(nil, &partialOutage{limit: r.limit, key: strings.Clone(r.Key), hash: r.Hash})
	}
}

// checkPart confirms or ends the partial outage. Only Run calls it.
func (c *Coordinator) checkPart(ctx context.Context) {
	o := c.partialOutage.Load()
	if o == nil {
		return
	}
	var err error
	if p := o.limit.policyFor(o.hash, c.executor.Now()); p.Strict {
		err = c.sendOne(ctx, o.limit.syncRequest(&p, o.key, o.hash))
	}
	if !partial(err) || keyUnusable(err) {
		c.partialOutage.Store(nil)
		return
	}
	o.limit.pending.postpone(o.hash) // the check has carried its pending write
	confirmed := *o
	confirmed.err = asFailure(err).Detail
	c.partialOutage.Store(&confirmed)
}

// PartialOutage returns the error of a part of the backend that keeps failing while the rest works, or nil.
func (c *Coordinator) PartialOutage() error {
	if o := c.partialOutage.Load(); o != nil {
		return o.err
	}
	return nil
}
