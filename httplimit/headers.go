package httplimit

import (
	"net/http"
	"slices"
	"time"
)

// A Dialect is a way to tell clients of their limits in headers, by its name.
type Dialect string

// The dialects; docs/headers.md shows each.
const (
	// Draft11 is draft-ietf-httpapi-ratelimit-headers-11 (and 08 to 10): RateLimit-Policy has
	// a structured item for each limit, RateLimit one for the limit that binds. The default.
	Draft11 Dialect = "draft-11"
	// Draft06 is revision 06 (and 04, 05): RateLimit-Limit, -Remaining, -Reset in seconds
	// from now, and RateLimit-Policy, unless Draft11 is sent beside it.
	Draft06 Dialect = "draft-06"
	// XRateLimit is X-RateLimit-Limit, -Remaining and -Reset, in the form that
	// Headers.Reset says.
	XRateLimit Dialect = "x-ratelimit"
	// NoHeaders stands alone and sends none of them. Retry-After is sent all the same.
	NoHeaders Dialect = "none"
)

// Reset is a form of the time in X-RateLimit-Reset, of which there are several in use.
type Reset string

// The forms of a reset.
const (
	ResetUnix    Reset = "unix"    // seconds since 1970: GitHub and most others
	ResetDelta   Reset = "delta"   // seconds from now
	ResetUnixMS  Reset = "unix-ms" // milliseconds since 1970
	ResetRFC3339 Reset = "rfc3339" // 2026-12-01T12:00:00Z
)

// Headers say which headers answers have, whether allowed or not. Beside these a refusal has
// Retry-After: whole seconds, at least 1, and never before what the other fields say in seconds; unless
// no wait helps.
type Headers struct {
	// Dialects are sent all at once. Default: Draft11.
	Dialects []Dialect
	// Reset is the form of X-RateLimit-Reset. It has no default: XRateLimit needs it.
	Reset Reset
	// Backoff sends X-RateLimit-Backoff with a refusal: the seconds to wait, as Retry-After.
	Backoff bool
}

func (h *Headers) check(f *faults) {
	for _, d := range h.Dialects {
		oneOf(f, "Headers.Dialects", d, Draft11, Draft06, XRateLimit, NoHeaders)
		if d == "" {
			f.add("Headers.Dialects has an empty name: remove it")
		}
	}
	has := func(d Dialect) bool { return slices.Contains(h.Dialects, d) }
	if has(NoHeaders) && len(h.Dialects) > 1 {
		f.add("Headers.Dialects combines none with other formats: use none by itself or remove it")
	}
	oneOf(f, "Headers.Reset", h.Reset, ResetUnix, ResetDelta, ResetUnixMS, ResetRFC3339)
	if (h.Reset != "") != has(XRateLimit) {
		f.add("Headers.Reset is %q: it is required with %s and must be empty otherwise", h.Reset, XRateLimit)
	}
	if h.Backoff && !has(XRateLimit) {
		f.add("Headers.Backoff requires %s in Headers.Dialects", XRateLimit)
	}
}

// Validate says all that is wrong with h.
func (h Headers) Validate() error {
	var f faults
	h.check(&f)
	return f.err()
}

// Set writes the headers of a verdict, for those who answer by themselves; h must be valid.
func (h Headers) Set(header http.Header, v *Verdict) {
	h.compile().set(header, v, time.Now)
}

// dialects are Headers made quick.
type dialects struct {
	draft11, draft06, x, backoff bool
	reset                        Reset
}

func (h *Headers) compile() dialects {
	has := func(d Dialect) bool { return slices.Contains(h.Dialects, d) }
	return dialects{
		draft11: len(h.Dialects) == 0 || has(Draft11), draft06: has(Draft06), x: has(XRateLimit),
		reset: h.Reset, backoff: h.Backoff,
	}
}

// set writes the headers.
func (d dialects) set(header http.Header, v *Verdict, now func() time.Time) {
	binding := v.Binding()
	if binding == nil {
		return
	}
	var room [256]byte
	var f fields
	b := room[:0]
	after, known := binding.more()
	if d.draft11 {
		b = appendPolicies(b, v, false)
		f.add(policyField, true, b)
		b = appendService(b, binding, after, known)
		f.add(limitField, true, b)
	}
	if d.draft06 {
		b = appendPair(b, &f, &names06, binding)
		if known {
			b = appendNumber(b, "", ceil(after, time.Second))
			f.add(names06[2], false, b)
		}
		if !d.draft11 {
			b = appendPolicies(b, v, true)
			f.add(policyField, true, b)
		}
	}
	if d.x {
		b = appendPair(b, &f, &namesX, binding)
		if known {
			b = appendReset(b, d.reset, after, now())
			f.add(namesX[2], false, b)
		}
	}
	if !binding.OK && known {
		wait := max(ceil(after, time.Second), 1)
		b = appendNumber(b, "", wait)
		f.add("Retry-After", false, b)
		if d.backoff {
			b = appendNumber(b, "", wait)
			f.add("X-Ratelimit-Backoff", false, b)
		}
	}
	f.flush(header, b)
}

// appendPair writes the first two fields of a dialect that has a field for each number.
func appendPair(b []byte, f *fields, names *[3]string, r *Ruling) []byte {
	b = appendNumber(b, "", quantity(&r.Policy))
	f.add(names[0], false, b)
	b = appendNumber(b, "", r.Remaining)
	f.add(names[1], false, b)
	return b
}

// The canonical names of fields, as http.Header has them.
const policyField, limitField = "Ratelimit-Policy", "Ratelimit"

var (
	names06 = [3]string{"Ratelimit-Limit", "Ratelimit-Remaining", "Ratelimit-Reset"}
	namesX  = [3]string{"X-Ratelimit-Limit", "X-Ratelimit-Remaining", "X-Ratelimit-Reset"}
)
