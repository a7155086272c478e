package owner

import (
	"math"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/ownership"
	"github.com/stint-go/stint/internal/engine/table"
)

// This file lets any node allow a take that leaves its copy of the key within one share of the capacity. The shares
// add up to no more than the capacity, so that needs no request. round.go has what the owner does to go beyond them,
// and README.md has the proof.

// A shareKey names a key under one limit.
type shareKey struct {
	limit   *table.Limit
	hash    uint64 // under limit
	keyHash uint64 // selects the owner and the sector
}

func (k *call) shareKey() shareKey { return shareKey{k.req.Limit, k.req.Hash, k.keyHash} }

// size returns each node's share of the key, and its capacity. Both are 0 if no node takes a share. Only the share is 0
// if the nodes do not agree on its size.
func (k shareKey) size(shares *ownership.Shares, now int64) (share, capacity int64) {
	nodes := shares.Count()
	if nodes == 1 || k.limit.Undivided() {
		return 0, 0
	}
	def := k.limit.DefFor(k.hash, now)
	if def.Slots || def.Queue || !def.NeedsOwner() {
		return 0, 0
	}
	if capacity, _ = def.Extent(); nodes == 0 {
		return 0, capacity
	}
	var extra int64 // what a peer's takes can exceed its share by
	if def.Kind == table.Bucket {
		extra = def.Bucket.Refilled(ownership.MaxLag) // each copy refills at the whole rate
	} else if _, sliding := def.Window.Period(); def.Kind == table.Window && sliding {
		extra = 1 // each copy rounds its usage down
	}
	if share = (capacity - (nodes-1)*extra) / nodes; 2*share <= nodes { // the rounds would cost more than the share saves
		return 0, 0
	}
	return share, capacity
}

// allowance returns how much of a key this node's copy may have used after an operation for the node from, in a sector
// that is not Closed. It is valid while the caller holds an [ownership.Pass] or the engine's lock.
//
// A take in an open sector uses the share of the node that has received it. If a peer forwards one, that peer has used up
// its share, and only a round gives the owner that usage.
//
// A hold or a charge uses the owner's share, because it can come to any cost. So do the takes of a limit with holds.
// Peers would otherwise allow their shares until a settlement far above its estimate has reached them.
func (c *Coordinator) allowance(k shareKey, code opcode, from uint64, now int64) int64 {
	shares := c.gate.Shares()
	var count int64
	switch state := shares.State(k.keyHash); {
	case state == ownership.Open && code != opCharge && code != opHold && !k.limit.ExpectsHolds():
		if from == c.exec.Self {
			count = 1
		}
	case state == ownership.Open && c.ownsSector(k.keyHash):
		count = 1
	case state == ownership.Closing && c.ownsSector(k.keyHash):
		count = shares.Collected(k.keyHash, from)
	}
	if count == 0 || c.lapsed(now) { // the peers may have stopped waiting for a node whose lease has lapsed
		return 0
	}
	share, _ := k.size(shares, now)
	return count * share
}

func (c *Coordinator) ownsSector(keyHash uint64) bool {
	route, _ := c.gate.View().Route(keyHash)
	return route == ownership.Local
}

// fitsShare reports whether n more events of k's key would be within the allowance at present.
func (c *Coordinator) fitsShare(k *call, from uint64, now, n int64) bool {
	allowance := c.allowance(k.shareKey(), k.code, from, now)
	if allowance == 0 {
		return false
	}
	used, ban := c.exec.Table.Used(k.req.Limit, k.req.Hash, now)
	return ban == 0 && n <= allowance-used
}

// takeShare decides a take of n ≥ 1 events if it is within the allowance.
func (c *Coordinator) takeShare(k shareKey, from uint64, now, n int64) (r table.Result, decided bool) {
	pass, _ := c.gate.Pin()
	defer pass.Leave()
	if allowance := c.allowance(k, opTake, from, now); n <= allowance {
		if r, _, decided = c.exec.Table.TakeBelow(k.limit, k.hash, now, n, allowance); decided {
			c.gate.Activity.TookShare(k.keyHash)
			k.limit.CountAsOwner(n, r.OK)
		}
	}
	return r, decided
}

// decideInShare sets k.res and reports true if k is a take, a wait or a peek within the allowance.
func (c *Coordinator) decideInShare(k *call, from uint64, now int64) (decided bool) {
	var r table.Result
	switch req := &k.req; {
	case req.Kind != op.Take && req.Kind != op.Wait && req.Kind != op.Peek:
	case req.Consumes() > 0:
		r, decided = c.takeShare(k.shareKey(), from, now, req.N)
	case c.fitsShare(k, from, now, req.N):
		r, decided = c.exec.Table.Peek(req.Limit, req.Hash, now, req.N), true
	}
	if decided {
		c.exec.Complete(now, &k.req, r, &k.res)
	}
	return decided
}

// applyInShare performs a hold or a charge at its owner if it is within the allowance. A limit that has only those then
// needs no round for most keys. The engine must be locked.
func (c *Coordinator) applyInShare(k *call, from uint64, now int64) (s status, done bool) {
	if k.code != opHold && k.code != opCharge || !c.fitsShare(k, from, now, k.req.N) {
		return s, false
	}
	s = c.apply(from, k, now)
	if hold := k.res.Receipt.Hold; hold != 0 && !c.fitsShare(k, from, now, 0) { // a take came in between
		return s, c.exec.Engine.Settle(now, c.exec.Self, hold, 0) != nil
	}
	return s, true
}

// anyUsage is the result of maxUsedBefore for a call that needs no share.
const anyUsage = math.MaxInt64

// maxUsedBefore returns the most that a key may have used for its owner to execute the last of calls without a round.
//
// A take that comes along with one that needs the owner uses the owner's share, as a hold does. Otherwise a limit without
// shares would make every caller of a second limit close a sector.
func (c *Coordinator) maxUsedBefore(calls []call, from uint64, now int64) int64 {
	k := &calls[len(calls)-1]
	if c.mayExecute(k, now) {
		return anyUsage
	}
	left := c.allowance(k.shareKey(), opHold, from, now)
	for i := 0; i < len(calls) && left >= 0; i++ {
		if calls[i].req.Limit == k.req.Limit && calls[i].req.Hash == k.req.Hash {
			left -= calls[i].req.N
		}
	}
	return left
}

// takeShares decides the takes of a TakeAll, all or none, if each is within this node's allowance.
func (c *Coordinator) takeShares(calls []call, items []op.Item, now int64) (decided bool) {
	asks, maxUsed := make([]table.Ask, 0, stackCalls), make([]int64, 0, stackCalls)
	results := make([]table.Result, 0, stackCalls)
	pass, _ := c.gate.Pin()
	defer pass.Leave()
	for i := range calls {
		k := &calls[i]
		asks = append(asks, table.Ask{Limit: k.req.Limit, Hash: k.req.Hash, N: k.req.N})
		maxUsed = append(maxUsed, c.allowance(k.shareKey(), opTake, c.exec.Self, now)-items[k.index].Total)
		results = append(results, table.Result{})
	}
	ok, decided := c.exec.Table.TakeAllBelow(asks, maxUsed, now, results)
	for i := 0; decided && i < len(calls); i++ {
		k := &calls[i]
		c.gate.Activity.TookShare(k.keyHash)
		c.exec.Complete(now, &k.req, results[i], &k.res)
		if ok || !k.res.OK { // otherwise the take was neither consumed nor denied
			countAsOwner(&k.req, &k.res)
		}
	}
	return decided
}
