package stint

import (
	"context"

	"github.com/stint-go/stint/internal/engine/op"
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
	req := l.request(op.Charge, key, n)
	if n == 0 {
		req = req.Peek(1)
	}
	err = l.decide(context.WithoutCancel(ctx), &req, new(op.Result), &d)
	return d, err
}

// Charge records events that have already happened for key under l. See [Limiter.Charge].
func (n *Node) Charge(ctx context.Context, key string, l Limit, events int64) (Decision, error) {
	return n.limits.limiter(l).Charge(ctx, key, events)
}
