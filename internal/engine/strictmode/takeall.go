package strictmode

import (
	"context"
	"math"

	"github.com/stint-go/stint/internal/engine/fallback"
	"github.com/stint-go/stint/internal/engine/local"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

// Denies reports whether peek, a result from this node's table, is a final denial of req. If so, it
// counts the denial.
func (l *Limit) Denies(now int64, req *op.Request, peek table.Result) bool {
	final := !peek.OK && (l.policyFor(req.Hash, now).constant || l.c.x.Table.Banned(l.handle, req.Hash, now))
	if final {
		l.handle.CountDenial(req.Denies())
	}
	return final
}

// multiTake is one call of TakeAll.
type multiTake struct {
	c      *Coordinator
	items  []op.Item
	stored []storedTake // the items that the backend counts
}

type storedTake struct {
	*op.Item
	limit  *Limit
	policy Policy
}

// TakeAll performs all items that have not been taken, or none, and reports which. limitOf returns the
// limit of an item whose route is the store. The only possible error is the context's.
//
// Those items go to the backend in one call, and the others are then taken from memory. If a
// concurrent take makes that fail, the backend is refunded. Without the backend, all are decided
// atomically.
func (c *Coordinator) TakeAll(ctx context.Context, items []op.Item, limitOf func(i int) *Limit) (ok bool, err error) {
	m := c.newMultiTake(append([]op.Item(nil), items...), limitOf) // a copy, so that items can stay on the stack
	defer copy(items, m.items)
	if ok, decided := m.decideNear(); decided {
		return ok, nil
	}
	if ok, err := m.decideInBackend(ctx); asFailure(err) == nil {
		return ok, err
	}
	ok = fallback.TakeAll(c.x, c.retryAfter(), m.items, func(i int) *fallback.Limit { return limitOf(i).fallback })
	for i := 0; ok && i < len(m.stored); i++ {
		t := &m.stored[i]
		t.limit.recordPending(&t.Req, &t.Res, neverUrgent)
	}
	return ok, nil
}

func (c *Coordinator) newMultiTake(items []op.Item, limitOf func(i int) *Limit) multiTake {
	m, now := multiTake{c: c, items: items}, c.x.Now()
	for i := range items {
		if items[i].Route != op.Store {
			continue
		}
		l := limitOf(i)
		if p := l.policyFor(items[i].Req.Hash, now); p.constant {
			items[i].Route = op.Memory
		} else {
			m.stored = append(m.stored, storedTake{&items[i], l, p})
		}
	}
	return m
}

// decideNear decides in memory if every stored take stays within its near threshold. Otherwise a
// backend call is needed anyway, and it decides them all.
func (m *multiTake) decideNear() (ok, decided bool) {
	for i := range m.stored {
		if !m.c.nearEnabled(&m.stored[i].policy) {
			return false, false
		}
	}
	askOf := func(i int) table.Ask {
		item := m.items[i]
		item.Route = op.Memory
		return local.InMemory(&item)
	}
	now := m.c.x.Now()
	ok, decided = m.c.x.TakeSome(now, m.items, askOf, m.maxUsed)
	for i := 0; ok && i < len(m.stored); i++ {
		t := &m.stored[i]
		used, _ := t.limit.usage(t.Req.Hash, now)
		t.limit.recordPending(&t.Req, &t.Res, t.limit.urgentAt(&t.policy, used))
	}
	return ok, decided
}

// maxUsed returns the highest usage of an item's key at which it does not need the backend.
func (m *multiTake) maxUsed(i int) int64 {
	for j := range m.stored {
		if t := &m.stored[j]; t.Item == &m.items[i] {
			return t.policy.nearThreshold() - t.Total
		}
	}
	return math.MaxInt64
}

// decideInBackend sends the stored takes to the backend and then takes the others.
func (m *multiTake) decideInBackend(ctx context.Context) (ok bool, err error) {
	if !m.c.available() {
		return false, ErrCircuitOpen
	}
	now := m.c.x.Now()
	requests, results := make([]BackendRequest, len(m.stored)), make([]op.Result, len(m.stored))
	for i := range m.stored {
		t := &m.stored[i]
		used, _ := t.limit.usage(t.Req.Hash, now)
		requests[i] = t.limit.backendRequest(&t.policy, &t.Req, used)
	}
	if err := m.c.send(ctx, requests, results); err != nil {
		return false, err
	}
	ok = true
	for i := range m.stored {
		t := &m.stored[i]
		t.Res = results[i]
		t.limit.completeFromBackend(now, &t.Req, &t.Res)
		ok = ok && t.Res.OK
	}
	if !ok {
		return false, nil
	}
	ok = m.c.x.TakeAll(m.c.x.Now(), m.items)
	for i := range m.stored {
		t := &m.stored[i]
		t.Taken = ok
		if ok {
			_ = t.limit.mirror(ctx, &t.policy, &t.Req, &t.Res) // only a hold can fail
		} else {
			t.limit.refundOrRetry(context.WithoutCancel(ctx), t.Req.Key, t.Req.N, t.Res.Receipt.StoreMark)
		}
	}
	return ok, nil
}
