package sim

import (
	"github.com/stint-go/stint/internal/engine/mode/local"
	"github.com/stint-go/stint/internal/engine/op"
)

// request returns a request for events of k.
func (n *Node) request(kind op.Kind, k *key, events int64) op.Request {
	l := n.limits[k.limit]
	return op.Request{Kind: kind, Limit: l, Key: k.name, Hash: l.Hash(k.name), N: events}
}

// executor returns the production executor. The simulator has one goroutine and passes the time
// itself, so it needs no Host.
func (n *Node) executor() *local.Executor {
	return &local.Executor{Table: n.table, Engine: n.engine, Self: n.id}
}

// apply performs req now. No simulated request may fail.
func (n *Node) apply(req op.Request) (res op.Result) {
	if err := n.executor().Apply(n.now(), &req, &res); err != nil {
		n.w.failf("%v cannot perform %+v: %v", n, req, err)
	}
	return res
}
