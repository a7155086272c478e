package rules

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Middleware puts rules in front of a service: a Live one, which must be of the taker if that
// is a node, or a Set, which never changes. A nil identify tells callers apart as the file says.
// What options say of Rules and Choose is the rules' to say and must be empty; the rest is as
// for httplimit.New, whose error this is.
//
// A request that the rules block is answered 403, by options.Denied if there is one: From then
// has a Verdict that is Blocked, and httplimit.From has none. With options.DryRun it passes, uncounted.
func Middleware(taker stint.Taker, rules Decider, identify Identify, options httplimit.Options) (func(http.Handler) http.Handler, error) {
	if len(options.Rules) > 0 || options.Choose != nil {
		return nil, errRules
	}
	options.Choose = func(r *http.Request, into []httplimit.Ask) []httplimit.Ask {
		if v := From(r.Context()); v != nil {
			into = append(into, v.Asks...)
		}
		return into
	}
	skip := options.Skip
	options.Skip = nil // it is asked before the rules are
	limit, err := httplimit.New(taker, options)
	if err != nil {
		return nil, err
	}
	blocked := options.Denied
	if blocked == nil {
		blocked = http.HandlerFunc(refuse)
	}
	return func(next http.Handler) http.Handler {
		limited := limit(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if skip != nil && skip(r) {
				next.ServeHTTP(w, r)
				return
			}
			var who Caller
			if identify != nil {
				who = identify(r)
			}
			v := rules.Decide(r, who)
			if v.Outcome == Blocked && options.DryRun {
				v.Outcome, v.DryBlocked = Limited, true
			}
			r = r.WithContext(context.WithValue(r.Context(), verdictKey{}, &v))
			if v.Outcome == Blocked {
				blocked.ServeHTTP(w, r)
				return
			}
			limited.ServeHTTP(w, r)
		})
	}, nil
}

var errRules = errors.New("rules: options.Rules and options.Choose conflict with the rules file: leave them unset")

type verdictKey struct{}

// From returns what the rules said about the request whose context ctx is: to a handler behind
// Middleware, and to those that options name. It is nil if the request was skipped.
func From(ctx context.Context) *Verdict {
	v, _ := ctx.Value(verdictKey{}).(*Verdict)
	return v
}

// refuse answers a request that is blocked.
func refuse(w http.ResponseWriter, _ *http.Request) {
	text, err := json.Marshal(map[string]any{
		"type": "about:blank", "title": http.StatusText(http.StatusForbidden), "status": http.StatusForbidden,
		"detail": "Requests from this caller are blocked.",
	})
	if err != nil { // of words and numbers
		text = nil
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusForbidden)
	w.Write(append(text, '\n')) // an error here is a client that has gone
}
