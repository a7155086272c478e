package httplimit

import (
	"fmt"
	"net/http"
	"net/netip"
	"reflect"
	"strings"
	"sync/atomic"

	"github.com/stint-go/stint/internal/bancheck"
	"github.com/stint-go/stint/internal/mistake"
)

// emptyKeys is how many requests without a key, and none with one, make a mistake.
const emptyKeys = 5

// A keyCheck reports the mistakes that show in one rule's keys.
type keyCheck struct {
	m       *limiter
	limit   string
	proxy   mistake.ProxyCheck
	hadKey  atomic.Bool
	lacking atomic.Int64 // requests before the first with a key
}

func (m *limiter) reportMistake(kind, limit string, describe func() mistake.Mistake) {
	m.mistakes.Report(mistake.ID{Kind: kind, Limit: limit}, m.givenLog, describe)
}

// observe records whether a request had a key.
func (c *keyCheck) observe(found bool) {
	if !c.hadKey.Load() {
		c.observeBeforeFirstKey(found)
	}
}

func (c *keyCheck) observeBeforeFirstKey(found bool) {
	const kind = "empty key"
	if found {
		c.hadKey.Store(true)
		c.m.mistakes.Resolve(mistake.ID{Kind: kind, Limit: c.limit})
		return
	}
	if c.lacking.Add(1) < emptyKeys {
		return
	}
	c.m.reportMistake(kind, c.limit, func() mistake.Mistake {
		return mistake.Mistake{
			Cause: fmt.Sprintf("the key of limit %s is always empty, so all callers share one budget", c.limit),
			Remedy: "Mount the limiter after the middleware or router that provides the key. For a value in a framework's context, " +
				"use its adapter's Value. If one budget is meant, return a constant key.",
		}
	})
}

// formatted checks the text of a value that is neither a string nor a Stringer. c may be nil.
func (c *keyCheck) formatted(v any, text string) {
	if c == nil || !strings.Contains(text, "0x") || !printsAddress(reflect.ValueOf(v), true) {
		return
	}
	c.m.reportMistake("pointer key", c.limit, func() mistake.Mistake {
		return mistake.Mistake{
			Cause:  fmt.Sprintf("the key of limit %s is a %T whose text contains a pointer's address, so a caller can get a new budget with each request", c.limit, v),
			Remedy: "Use the caller's ID as the key: store it as a string, return it from a KeyFunc, or give the type a String method.",
		}
	})
}

// printsAddress reports whether fmt prints an address for v. It follows a pointer only at the top.
func printsAddress(v reflect.Value, top bool) bool {
	if v.IsValid() && v.CanInterface() {
		switch v.Interface().(type) {
		case fmt.Stringer, error, fmt.Formatter:
			return false
		}
	}
	switch v.Kind() {
	case reflect.Pointer:
		if kind := v.Elem().Kind(); top && (kind == reflect.Struct || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map) {
			return printsAddress(v.Elem(), false)
		}
		return !v.IsNil()
	case reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return !v.IsNil()
	case reflect.Interface:
		return printsAddress(v.Elem(), false)
	case reflect.Struct:
		for _, field := range v.Fields() {
			if printsAddress(field, false) {
				return true
			}
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			if printsAddress(element, false) {
				return true
			}
		}
	}
	return false
}

// attributed checks the address that a request was attributed to. c may be nil.
func (c *keyCheck) attributed(r *http.Request, client netip.Addr) {
	if c == nil || !c.proxy.Due() || !c.proxy.Untrusted(r, client, peer(r.RemoteAddr)) {
		return
	}
	c.m.reportMistake("untrusted proxy", c.limit, func() mistake.Mistake {
		return mistake.UntrustedProxy("limit "+c.limit, client, "Set the rule's Key to httplimit.Address, with the proxy's network in Trusted "+
			"and the Header that it writes, or to an adapter's ClientIP, with the proxy trusted by the framework.")
	})
}

// checkBans reports a ban that another rule of the denial v keeps from ever firing. That is certain only
// if both rules count every request.
func (m *limiter) checkBans(v *Verdict) {
	if len(v.Rulings) != len(m.rules) {
		return
	}
	countsAll := func(i int) bool { return m.rules[i].Cost == nil && m.rules[i].Outcome == nil && !v.Rulings[i].DryRun }
	for i := range v.Rulings {
		for j := range v.Rulings {
			low, high := &v.Rulings[i], &v.Rulings[j]
			if high.base.Ban == 0 || low.Key != high.Key || !countsAll(i) || !countsAll(j) || !bancheck.Hides(&low.base, &high.base) {
				continue
			}
			m.reportMistake("hidden ban", called(high.base), func() mistake.Mistake {
				return mistake.Mistake{
					Cause:  bancheck.Cause(called(low.base), called(high.base)),
					Remedy: "Put the limit with the ban in a middleware of its own, outside the other one, or move the ban to the lower limit.",
				}
			})
		}
	}
}
