package envoy

import (
	"context"
	"sync"

	"github.com/stint-go/stint"
)

// maxConcurrentCalls bounds the goroutines of one batch.
const maxConcurrentCalls = 64

type callKind uint8

const (
	peekCall callKind = iota
	banCall           // a peek that only looks for a ban
	takeCall
	chargeCall
	returnCall
)

// A call is one operation on one limiter of a check.
type call struct {
	kind     callKind
	remote   bool
	check    int // index in the request
	limiter  *stint.Limiter
	key      string
	n        int64
	decision stint.Decision // zero if the call failed
	refunded int64
}

func (c *call) do(ctx context.Context) {
	switch c.kind {
	case peekCall, banCall:
		c.decision, _ = c.limiter.PeekContext(ctx, c.key, c.n)
	case takeCall:
		c.decision, _ = c.limiter.Take(ctx, c.key, c.n)
	case chargeCall:
		c.decision, _ = c.limiter.Charge(ctx, c.key, c.n)
	case returnCall:
		c.refunded, _ = c.limiter.Return(ctx, c.key, c.n)
	}
}

// A batch holds independent calls. Those to a store or an owner run concurrently, so that together
// they take one round trip.
type batch struct {
	calls   []call
	running *sync.WaitGroup // nil if no call is remote
}

// add appends a call for the total and then one for the gate, where present.
func (b *batch) add(kind callKind, index int, c *check, n int64) {
	for l := range c.limiters {
		b.addOne(kind, index, c, l, n)
	}
}

func (b *batch) addPeeks(checks []check, wanted func(*check) bool) {
	for i := range checks {
		if c := &checks[i]; wanted(c) {
			b.add(peekCall, i, c, c.need())
		}
	}
}

func (b *batch) addOne(kind callKind, index int, c *check, l *stint.Limiter, n int64) {
	b.calls = append(b.calls, call{kind: kind, remote: c.remote(), check: index, limiter: l, key: c.key, n: n})
}

// start makes the calls that need only memory, and begins the others.
func (b *batch) start(ctx context.Context) {
	var remote []*call
	for i := range b.calls {
		if c := &b.calls[i]; c.remote {
			remote = append(remote, c)
		} else {
			c.do(ctx)
		}
	}
	if len(remote) > 0 {
		b.running = startCalls(ctx, remote)
	}
}

func startCalls(ctx context.Context, calls []*call) *sync.WaitGroup {
	running := new(sync.WaitGroup)
	for first := range min(len(calls), maxConcurrentCalls) {
		running.Go(func() {
			for i := first; i < len(calls); i += maxConcurrentCalls {
				calls[i].do(ctx)
			}
		})
	}
	return running
}

func (b *batch) wait() {
	if b.running != nil {
		b.running.Wait()
	}
}
