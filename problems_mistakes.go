package stint

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/mistake"
)

func init() {
	mistake.OfNode = func(node any) *mistake.Set { return &node.(*Node).diagnosis.mistakes }
}

// mistakeProblems returns the mistakes of the program and its middleware.
func (n *Node) mistakeProblems() (problems []Problem) {
	n.checkStoreIsUsed()
	for _, m := range n.diagnosis.mistakes.List() {
		problems = append(problems, Problem{Kind: ProblemMistake, Cause: m.Cause, Remedy: m.Remedy})
	}
	return problems
}

// checkStoreIsUsed reports a store if the node has limits, but none in mode Strict.
func (n *Node) checkStoreIsUsed() {
	if n.strict == nil {
		return
	}
	id := mistake.ID{Kind: "unused store"}
	if !n.limits.lacksStrict() {
		n.diagnosis.mistakes.Resolve(id)
		return
	}
	n.diagnosis.mistakes.Report(id, nil, func() mistake.Mistake {
		return mistake.Mistake{
			Cause:  "the node has a store (Redis), but no limit uses it, so nodes that do not gossip count separately",
			Remedy: "Add mode=strict to the limits that the store should count, or remove the store.",
		}
	})
}

// lacksStrict reports whether there are limits, and none is in mode Strict.
func (r *registry) lacksStrict() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, s := range r.byName {
		if s.current.Load().Mode == Strict {
			return false
		}
	}
	return len(r.byName) > 0
}

// Requests that are in progress during an ordinary change of a rate still use the previous one.
const (
	staleTakes = 10
	staleTime  = 5 * time.Second
)

// A rateChange is the redefinition of a name by a limit that was passed to a take or to Limiter.
type rateChange struct {
	at    int64        // node time
	stale atomic.Int64 // sampled takes since then that asked for another rate

	unused atomic.Bool // it came from Limiter, and no take has asked for the new rate yet
}

// lastChange returns the changedByUse of the limit with the given name, or nil.
func (r *registry) lastChange(name string) *rateChange {
	if s := r.named(name); s != nil {
		return s.changedByUse.Load()
	}
	return nil
}

func twoRates(s *limitState) mistake.ID { return mistake.ID{Kind: "two rates", Limit: s.name} }

// checkOneRate reports a take that asked for a rate which another one has replaced.
func (l *Limiter) checkOneRate(change *rateChange, now int64) {
	enforced := l.state.current.Load()
	if *l.defined == *enforced {
		change.unused.Store(false)
		return
	}
	if change.unused.Load() { // Limiter was called only to change the rate
		return
	}
	if change.stale.Add(1) < staleTakes && now-change.at < int64(staleTime) {
		return
	}
	l.node.diagnosis.mistakes.Report(twoRates(l.state), nil, func() mistake.Mistake {
		return mistake.Mistake{
			Cause:  fmt.Sprintf("limit %s is used with two rates, %v and %v, but a name has one: every key gets %[3]v", l.state.name, *l.defined, *enforced),
			Remedy: "Give each limit its own name. For a rate per caller, use Rule.Rate in httplimit, or SetOverride. To change a rate, call SetLimit.",
		}
	})
}

// acceptRate records that the program has chosen a limit's rate, whatever its takes ask for.
func (n *Node) acceptRate(s *limitState) {
	if s.changedByUse.Swap(nil) != nil {
		n.diagnosis.mistakes.Resolve(twoRates(s))
	}
}
