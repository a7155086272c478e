package httplimit

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/stint-go/stint"
)

// Usage returns the usage and quota of r's caller under the rule whose limit has the given name. It consumes nothing.
//
// It runs the rule's Key and Rate as a request does, so it shows the caller's current plan even before that caller's
// next request. It ignores the rule's Routes and [Options.Skip]. Call it behind the authentication that Key needs. If Key
// or Rate reads a framework's context, r must have passed through that framework's adapter.
//
// [CheckerOf] returns the Checker of a middleware. Usage returns an error if no rule has the limit or r lacks its key,
// and the errors of [stint.Limiter.Usage].
func (c *Checker) Usage(r *http.Request, limit string) (stint.Usage, error) {
	rules := *c.rules
	i := slices.IndexFunc(rules, func(r rule) bool { return r.check.limit == limit })
	if i < 0 {
		return stint.Usage{}, fmt.Errorf("no rule has the limit %q: pass the Name of a Limit in Options.Rules", limit)
	}
	if c.m.usage == nil {
		return stint.Usage{}, errors.New("the taker has no method Usage: pass a *stint.Node or a client")
	}

	rule, a := &rules[i], c.m.newAdmission(r.Context())
	a.http.r, a.src = r, &a.http
	key, found, _ := rule.Key.read(a, rule.check)
	if a.key.unadapted {
		return stint.Usage{}, fmt.Errorf("the key of limit %s reads a framework's context: mount the adapter on this route too, and exempt it with Skip", limit)
	}
	if !found || key == "" {
		return stint.Usage{}, fmt.Errorf("the request has no key under limit %s: call Usage after authentication", limit)
	}
	suspended := a.applyPlan(rule, key)

	var u stint.Usage
	var err error
	if rule.limiter != nil { // passing the rule's Limit again would undo a SetLimit
		u, err = rule.limiter.Usage(r.Context(), key)
	} else {
		u, err = c.m.usage.Usage(r.Context(), key, rule.Limit)
	}
	if suspended {
		u.Quota = 0
	}
	return u, err
}
