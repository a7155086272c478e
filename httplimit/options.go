package httplimit

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"

	"github.com/stint-go/stint"
)

// Options say what New makes. Everything but Rules or Choose has a default.
type Options struct {
	// Rules are the limits that each request stands under: all of them.
	Rules []Rule
	// Choose, instead of Rules, appends to into what a request asks for, and returns it.
	// Nothing appended: the request passes without being counted.
	Choose func(r *http.Request, into []Ask) []Ask

	// Skip says which requests pass without being counted, such as those of probes.
	Skip func(r *http.Request) bool
	// DryRun counts and refuses nothing: see Rule.DryRun.
	DryRun bool

	// Headers are what answers say of the limits.
	Headers Headers

	// Body is the form of the body of a refusal.
	Body Body
	// DocumentationURL and UpgradeURL stand in bodies: where a client's programmer reads
	// on, and where he buys more.
	DocumentationURL, UpgradeURL string
	// Denied answers what is refused, instead of a 429 with a body. The headers are set
	// by then. From has the Verdict.
	Denied http.Handler

	// Failed is what happens to requests that the taker returned an error on.
	Failed Failed
	// FailedHandler answers them, instead. From has the Verdict, with its Err.
	FailedHandler http.Handler

	// Verdicts has From find the verdict on requests that pass, too, which is one more
	// context and one more copy of each request. Without it, From finds those that refused,
	// failed, or would have refused in a dry run.
	Verdicts bool
	// Observe is called with each verdict, before the request goes on. It must not keep
	// it. It is for counting; what it does, each request waits for.
	Observe func(r *http.Request, v *Verdict)
	// Logger hears of refusals at level debug, and of errors at level warn, once a second
	// at most. Default: nothing is logged.
	Logger *slog.Logger
}

// A Rule is a limit, and what is counted by it.
type Rule struct {
	// Limit should have a name: clients see it, or its text if it has none.
	Limit stint.Limit
	// Key is what is counted by. Default: the client's address, no proxy being trusted.
	Key Key
	// Cost is how many events a request is. Default 1. The rule does not apply to a
	// request that costs 0 or less.
	Cost func(r *http.Request) int64
	// DryRun counts what the rule would refuse, and refuses nothing: see Ruling.DryRun.
	// Clients are told nothing of it. It counts what the other rules admit.
	DryRun bool
}

// An Ask is what one request takes of one limit.
type Ask struct {
	Limit   stint.Limit
	Limiter *stint.Limiter // instead of Limit, and quicker, if the taker is its node
	Key     string
	Secret  bool  // logs show a hash of the key
	N       int64 // 0 means 1; one below 0 is left out
	DryRun  bool
}

// Failed is what happens to requests that nothing can be decided on.
type Failed string

// The choices of Options.Failed.
const (
	FailOpen   Failed = "open"   // they pass, unless their clients have hung up; the default
	FailClosed Failed = "closed" // they are answered 503
)

// Body is the form of the body of a 429. A client whose Accept prefers text/plain gets a
// sentence, whatever the form.
type Body string

// The forms of bodies.
const (
	// BodyProblem is application/problem+json (RFC 9457) of the type quota-exceeded, with
	// violated-policies, limit, remaining, retry_after_seconds and reset_at. The default.
	BodyProblem Body = "problem"
	// BodyJSON is application/json with error, message, limit, window,
	// retry_after_seconds, reset_at, documentation_url and upgrade_url.
	BodyJSON Body = "json"
)

// faults gathers what is wrong with options.
type faults []error

func (f *faults) add(format string, args ...any) {
	*f = append(*f, fmt.Errorf("httplimit: "+format, args...))
}

// check adds what is wrong to f.
func (o *Options) check(f *faults) {
	switch {
	case len(o.Rules) == 0 && o.Choose == nil:
		f.add("no Rules: add at least one rule or set Choose")
	case len(o.Rules) > 0 && o.Choose != nil:
		f.add("Rules and Choose are both set: use only one")
	}
	for i := range o.Rules {
		if err := o.Rules[i].Limit.Validate(); err != nil {
			f.add("Rules[%d]: %w", i, err)
		}
		name := called(o.Rules[i].Limit)
		if slices.ContainsFunc(o.Rules[:i], func(r Rule) bool { return called(r.Limit) == name }) {
			f.add("Rules[%d] repeats the limit %s of an earlier rule and would share its counts: give it a different Name", i, name)
		}
	}
	oneOf(f, "Failed", o.Failed, FailOpen, FailClosed)
	oneOf(f, "Body", o.Body, BodyProblem, BodyJSON)
	o.Headers.check(f)
}

// oneOf checks a word that has a default.
func oneOf[T ~string](f *faults, field string, got T, words ...T) {
	if got != "" && !slices.Contains(words, got) {
		f.add("%s is %q: use one of %q", field, got, words)
	}
}

func (f faults) err() error { return errors.Join(f...) }
