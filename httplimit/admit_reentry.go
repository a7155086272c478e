package httplimit

import (
	"hash/maphash"
	"reflect"
	"slices"

	"github.com/stint-go/stint"
)

// A framework can route a request again, as Gin's HandleContext and Fiber's RestartRouting do, and then runs the
// middleware again. Each pass selects its limits as usual, and drops the rulings that an earlier pass has made: those
// of the same middleware, with the same limit, key and cost.

// A pass is one run of an adapter's middleware. It is part of the context that a [Framework] makes for that run,
// because an allowed request usually gives its admission back before the handler starts.
//
// It fills the spare bytes of the allocation in [Framework.Attach]. Room for more rulings would slow every request
// by a tenth, so a later pass counts a fifth ruling again.
type pass struct {
	admission *Admission // nil until the pass begins; recycledAdmission once it has given its own back
	ids       [4]uint32  // the passID of the admission's first rulings
}

// recycledAdmission stands for an admission that was allowed and needed nothing more.
var recycledAdmission = &Admission{result: result{served: true}}

// A passContext is a context that a [Framework] has made.
type passContext interface {
	currentPass() *pass
	// earlierPass returns the nearest enclosing one with the same framework's context, or nil.
	earlierPass() passContext
}

var passSeed = maphash.MakeSeed()

// passID returns a hash of what makes r the same ruling in each pass of a's request. It is never 0.
func (a *Admission) passID(r *Ruling) uint32 {
	facts := struct {
		m       *limiter
		limiter *stint.Limiter
		outcome *Outcome
		// A background job may send a request with the context of one that has ended, and get the same
		// framework's context from the pool. See TestRequestThatInheritsAContextCounts in test/adapters.
		response uintptr
		cost     int64
	}{m: a.m, limiter: r.limiter, outcome: r.outcome, response: reflect.ValueOf(a.http.header).Pointer()}
	costIsReported := r.outcome != nil && r.outcome.counts == nil
	if !costIsReported { // a reported cost must count once, whatever the estimates
		facts.cost = r.N
	}
	id := maphash.String(passSeed, r.Key) ^ maphash.Comparable(passSeed, facts)
	if r.limiter == nil {
		id ^= maphash.Comparable(passSeed, r.base)
	}
	if r.DryRun {
		id = ^id
	}
	return uint32(id) | 1
}

// beginPass drops the rulings that earlier passes have made, and records the rest. It returns nil if a does not come
// from a framework's adapter. resumes reports that the middleware has left something in the request's context
// before. The adapter must then get an admission, and store its context again, because Gin has cleared its keys.
func (a *Admission) beginPass() (p *pass, resumes bool) {
	switch {
	case a.http.next != nil: // the middleware for net/http is no adapter
		return nil, false
	case a.inHandler: // each call of Checker.Admit counts
		return nil, false
	case a.refused: // the denial needs the suspension's ruling, even if an earlier pass has allowed it
		return nil, false
	}
	ctx, ok := a.scope.Context.(passContext)
	if !ok {
		return nil, false
	}
	if p = ctx.currentPass(); p.admission != nil { // a limiter inside the handler has got the request's context
		return nil, false
	}
	p.admission = a

	v := &a.verdict
	for outer := ctx.earlierPass(); outer != nil; outer = outer.earlierPass() {
		earlier := outer.currentPass()
		if earlier.admission == nil { // wrapped middleware begins no pass
			continue
		}
		if !earlier.admission.served { // a denied request must pass its limits again
			continue
		}
		if earlier.admission.m == a.m {
			resumes = true
		}
		v.Rulings = slices.DeleteFunc(v.Rulings, func(r Ruling) bool { return earlier.covers(a.passID(&r)) })
	}

	for i := range min(len(v.Rulings), len(p.ids)) {
		p.ids[i] = a.passID(&v.Rulings[i])
	}
	return p, resumes
}

// covers reports whether p has consumed, or still holds, what the ruling with id asks for. Outer middleware may
// route a request again after p has released its slots.
func (p *pass) covers(id uint32) bool {
	i := slices.Index(p.ids[:], id)
	if i < 0 {
		return false
	}
	if !p.admission.held { // it has only takes, and its rulings may have been recycled
		return true
	}
	hold := p.admission.verdict.Rulings[i].hold
	return hold == nil || !hold.settled.Load()
}
