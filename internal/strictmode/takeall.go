package strictmode

import (
	"context"
	"math"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

// A Take is one element of a TakeAll. Its limit need not be strict.
type Take struct {
	Limit   *Limit
	Request Request // with OpTake
	Result  Result  // set by TakeAll

	policy Policy       // Strict is false if the table alone decides
	total  int64        // Request.N plus the earlier takes of the same limit and key
	used   int64        // the key's usage in the table, if the limit is strict
	count  *table.Limit // what the next takeFromTable consumes from, if not nil
	hash   uint64       // of the key in count
}

// multiTake is one call of TakeAll.
type multiTake struct {
	c     *Coordinator
	takes []Take
	now   int64
	taken bool // the non-strict takes have been consumed
}

// TakeAll performs all takes or none and reports which. The only possible error is the
// context's.
//
// So that a denial consumes nothing, it first peeks at the non-strict takes, then sends the
// strict ones to the backend in one call, and then consumes the non-strict ones atomically.
// If a concurrent take makes that last step fail, it refunds the backend.
func (c *Coordinator) TakeAll(ctx context.Context, takes []Take) (ok bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	m := multiTake{c: c, takes: takes, now: c.cfg.Now()}
	m.prepare()
	// After a failed peek, the take lets the table count the denial. It can still succeed.
	if fits, banned := m.peek(); banned || !fits && !m.takeFromTable() {
		return false, nil
	}
	if ok, err = m.decide(ctx); !ok && m.taken {
		for t := range m.nonStrict {
			c.cfg.Table.Refund(t.Limit.handle, t.Request.Hash, c.cfg.Now(), t.Request.N, t.Result.row)
		}
	}
	return ok, err
}

func (m *multiTake) decide(ctx context.Context) (bool, error) {
	if ok, decided := m.decideNear(); decided {
		return ok, nil
	}
	if m.c.available() {
		if ok, err := m.decideInBackend(ctx); asFailure(err) == nil {
			return ok, err
		}
	}
	return m.fallback(), nil
}

// strict iterates over the takes of strict limits.
func (m *multiTake) strict(yield func(*Take) bool) {
	for i := range m.takes {
		if t := &m.takes[i]; t.policy.Strict && !yield(t) {
			return
		}
	}
}

// nonStrict iterates over the other takes.
func (m *multiTake) nonStrict(yield func(*Take) bool) {
	for i := range m.takes {
		if t := &m.takes[i]; !t.policy.Strict && !yield(t) {
			return
		}
	}
}

func (m *multiTake) prepare() {
	for i := range m.takes {
		t := &m.takes[i]
		t.policy = t.Limit.policyFor(t.Request.Hash, m.now)
		t.policy.Strict = !t.policy.constant && (t.policy.def.Strict || t.Limit.Paused() || m.c.cfg.Backend == nil)
		t.Result = Result{At: m.now, row: t.Limit.handle.MarkFor(t.Request.Hash, m.now)}
		for j := range i + 1 {
			if other := &m.takes[j]; other.Limit == t.Limit && other.Request.Hash == t.Request.Hash {
				t.total = saturate.Add(t.total, other.Request.N)
			}
		}
	}
}

// peek fills every result from memory. It reports whether the non-strict takes fit and
// whether a strict key is banned.
func (m *multiTake) peek() (fits, anyBanned bool) {
	fits = true
	for i := range m.takes {
		t := &m.takes[i]
		l, req := t.Limit, &t.Request
		t.Result.setFromTable(t.policy.def, req.N, m.c.cfg.Table.Peek(l.handle, req.Hash, m.now, t.total))
		if !t.policy.Strict {
			fits = fits && t.Result.OK
			continue
		}
		var banned bool
		if t.used, banned = l.usage(req.Hash, m.now); banned {
			l.deniedByPeek.AddRequest(req.N)
			anyBanned = true
		}
	}
	return fits, anyBanned
}

// takeFromTable atomically consumes the non-strict takes, unless that has been done, and
// the strict takes that have a count set. It reports whether all were allowed.
func (m *multiTake) takeFromTable() bool {
	ok, _ := m.tryTable(false)
	return ok
}

// tryTable is takeFromTable. If near is set and a strict take would cross its threshold,
// it consumes nothing and decided is false.
func (m *multiTake) tryTable(near bool) (ok, decided bool) {
	var asks []table.Ask
	var maxUsed []int64
	for i := range m.takes {
		t := &m.takes[i]
		if !t.policy.Strict && !m.taken {
			t.count, t.hash = t.Limit.handle, t.Request.Hash
		}
		if t.count != nil {
			asks = append(asks, table.Ask{Limit: t.count, Hash: t.hash, N: t.Request.N})
			if near {
				maxUsed = append(maxUsed, t.maxUsed())
			}
		}
	}
	if len(asks) == 0 {
		return true, true
	}
	results := make([]table.Result, len(asks))
	if near {
		ok, decided = m.c.cfg.Table.TakeAllBelow(asks, maxUsed, m.now, results)
	} else {
		ok, decided = m.c.cfg.Table.TakeAll(asks, m.now, results), true
	}
	for i := range m.takes {
		if t := &m.takes[i]; t.count != nil {
			if decided {
				t.Result.setFromTable(t.policy.def, t.Request.N, results[0])
			}
			t.count, results = nil, results[1:]
		}
	}
	m.taken = m.taken || ok
	return ok, decided
}

// maxUsed returns the highest usage of t's key at which t does not need the backend.
func (t *Take) maxUsed() int64 {
	if !t.policy.Strict {
		return math.MaxInt64
	}
	return t.policy.nearThreshold() - t.total
}

// decideNear decides in memory if every strict take stays within its near threshold.
// Otherwise a backend call is needed anyway, and it decides them all.
func (m *multiTake) decideNear() (ok, decided bool) {
	for t := range m.strict {
		if !m.c.nearEnabled(&t.policy) || t.used > t.maxUsed() {
			return false, false
		}
	}
	for t := range m.strict {
		t.count, t.hash = t.Limit.handle, t.Request.Hash
	}
	// The table checks again under its locks: a concurrent take may have used the headroom.
	if ok, decided = m.tryTable(true); ok {
		for t := range m.strict {
			used, _ := t.Limit.usage(t.Request.Hash, m.now)
			t.Limit.recordNear(&t.policy, &t.Request, m.now, used)
		}
	}
	return ok, decided
}

// decideInBackend sends the strict takes to the backend and then consumes the others.
func (m *multiTake) decideInBackend(ctx context.Context) (ok bool, err error) {
	var requests []BackendRequest
	for t := range m.strict {
		used, _ := t.Limit.usage(t.Request.Hash, m.now)
		requests = append(requests, t.Limit.backendRequest(&t.policy, &t.Request, used))
	}
	responses := make([]Response, len(requests))
	if err := m.c.send(ctx, requests, responses); err != nil {
		return false, err
	}
	ok = true
	for t := range m.strict {
		t.Result.Response, t.Result.Source = responses[0], SourceStrict
		responses = responses[1:]
		if !t.Result.OK {
			t.Limit.byBackend.denied.AddRequest(t.Request.N)
			ok = false
		}
	}
	if !ok {
		return false, nil
	}
	ok = m.takeFromTable()
	for t := range m.strict {
		if ok {
			t.Limit.mirror(&t.Request)
			t.Limit.byBackend.allowed.Add(t.Request.N)
		} else {
			t.Limit.refundOrRetry(context.WithoutCancel(ctx), t.Request.Key, t.Request.N, t.Result.Mark)
		}
	}
	return ok, nil
}

// fallback decides all takes without the backend, each strict one by its failure policy.
func (m *multiTake) fallback() bool {
	m.now = m.c.cfg.Now()
	ok := true
	for t := range m.strict {
		t.count, t.hash = t.Limit.planFallback(&t.policy, &t.Request, t.total, m.now, &t.Result)
		ok = ok && (t.count != nil || t.Result.OK)
	}
	ok = ok && m.takeFromTable()
	for t := range m.strict {
		if t.count != nil { // another take's policy denied before the table was asked
			t.Result.setFromTable(t.policy.def, t.Request.N, m.c.cfg.Table.Peek(t.count, t.hash, m.now, t.total))
			if !t.Result.OK && t.policy.OnFailure == FailPeers {
				t.Limit.deniedByPeek.AddRequest(t.Request.N)
			}
		}
		t.Limit.commitFallback(&t.policy, &t.Request, m.now, ok, &t.Result)
	}
	return ok
}
