package stint

import (
	"context"

	"github.com/stint-go/stint/internal/ownermode"
	"github.com/stint-go/stint/internal/strictmode"
)

// Charge records n events that have already happened, even if they exceed the limit or the key is
// banned. It returns what [Limiter.Peek] would return afterwards, so OK is false if the next event
// must wait. A bucket repays the excess as debt, of up to 1,000 bursts. Windows and logs forget it
// when the events expire. The events count as allowed in [Stats].
//
// The events are recorded even if ctx has ended, and under every [Limit.OnFailure] policy. A
// failing store receives them when it recovers. They can count twice if a key's owner applies them
// but its response is lost. Charge returns an error, and records nothing, if the limit is
// unavailable or n is negative.
func (l *Limiter) Charge(ctx context.Context, key string, n int64) (d Decision, err error) {
	if err := l.check(n); err != nil {
		return d, err
	}
	node, handle := l.node, l.state.table
	hash := handle.Hash(key)
	switch o := l.state.owner.Load(); {
	case n == 0:
	case l.usesStore():
		var res strictmode.Result
		err = l.state.strict.Charge(context.WithoutCancel(ctx), key, hash, n, &res)
		d.fillStrict(l.state, &res)
		l.markBanned(&d, hash, res.At)
		return d, err
	case o != nil:
		err = l.callOwner(context.WithoutCancel(ctx), o, &ownermode.Call{Op: ownermode.OpCharge, Key: key, Hash: hash, N: n}, &d)
		return d, err
	case !node.table.Record(handle, hash, node.now(), n):
		node.withEngine(func(now int64) { node.engine.ChargeDebt(now, handle, hash, n) })
	}
	return l.Peek(key), nil
}

// Charge records events that have already happened for key under l. See [Limiter.Charge].
func (n *Node) Charge(ctx context.Context, key string, l Limit, events int64) (Decision, error) {
	return n.limits.limiter(l).Charge(ctx, key, events)
}
