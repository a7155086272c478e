package owner

import (
	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/op"
)

// fallBack performs req on this node after its owner has failed with cause. The log delivers the
// effect to the owner.
func (l *Limit) fallBack(req *op.Request, res *op.Result, cause error) error {
	c := l.c
	switch {
	case req.Kind == op.Charge:
		c.exec.Record(req) // a charge counts under every policy, which only chooses the result below
	case refunds(req):
		ownerMayHaveRefunded := cause == errOutcomeUnknown
		safeToRepeat := req.Kind == op.Reset // concurrent resets refund only once
		if ownerMayHaveRefunded && !safeToRepeat {
			return cause
		}
		c.expectRefund(req.Hash)
		return c.exec.Do(req, res)
	}
	err := l.fallback.Decide(int64(c.cfg.Timeout), req, res)
	res.Receipt.Route = op.Owner
	return err
}

// fallBackAll decides the items of one batch, all or none, by their failure policies.
func (c *Coordinator) fallBackAll(batch []call, items []op.Item) bool {
	some := make([]op.Item, len(batch))
	for j := range batch {
		some[j] = items[batch[j].index]
	}
	ok := fallback.TakeAll(c.exec, int64(c.cfg.Timeout), some, func(j int) *fallback.Limit { return batch[j].limit.fallback })
	for j := range batch {
		some[j].Res.Receipt.Route = op.Owner
		items[batch[j].index] = some[j]
	}
	return ok
}
