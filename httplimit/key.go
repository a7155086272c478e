package httplimit

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/redact"
)

// A Key extracts from a request the value that a rule counts by, such as an address, a user or a
// route. Requests that lack the value all share the empty key; [Key.Or] adds a fallback. The
// zero Key is [Address] with no trusted proxies.
//
// Values may have any length and content. They are hashed for counting, and long or secret
// values are hashed in logs.
type Key struct {
	of     func(r *http.Request, check *keyCheck) (key string, found bool)
	secret bool // logs show a hash
	form   keyform.Form
}

// KeyFunc returns a [Key] that calls f. If secret is true, logs and the most denied keys show a
// hash instead of the value.
func KeyFunc(secret bool, f func(r *http.Request) (key string, found bool)) Key {
	if f == nil {
		return Key{secret: secret}
	}
	return Key{secret: secret, of: func(r *http.Request, _ *keyCheck) (string, bool) { return f(r) }}
}

// Header returns a [Key] for the value of a header, such as X-API-Key. The value is treated as a
// secret: logs and the most denied keys show a hash. Bans and overrides list the keys that they are
// given, so add [Key.Hashed] for a credential. Validate the value before the middleware runs,
// because each value a client invents gets its own budget.
func Header(name string) Key {
	name = http.CanonicalHeaderKey(name)
	return KeyFunc(true, func(r *http.Request) (string, bool) {
		if name == "Host" { // net/http removes Host from the header map
			return r.Host, r.Host != ""
		}
		values := r.Header[name]
		if len(values) == 0 {
			return "", false
		}
		return values[0], true
	})
}

// BasicUser returns a [Key] for the HTTP Basic authentication user. Check the password before
// the middleware runs.
func BasicUser() Key {
	return KeyFunc(false, func(r *http.Request) (string, bool) {
		user, _, ok := r.BasicAuth()
		return user, ok
	})
}

// Value returns a [Key] for the request context value stored under key, such as the
// authenticated user. Values that are not strings are formatted with their String method or
// [fmt.Sprint]. The middleware that stores the value must run first.
func Value(key any) Key {
	return ValueFunc(func(r *http.Request) any { return r.Context().Value(key) })
}

// ValueFunc is like [Value] for the result of f, which returns nil if the request has no value.
func ValueFunc(f func(r *http.Request) any) Key {
	return Key{of: func(r *http.Request, check *keyCheck) (string, bool) {
		switch v := f(r).(type) {
		case nil:
			return "", false
		case string:
			return v, true
		case fmt.Stringer:
			return v.String(), true
		default:
			text := fmt.Sprint(v)
			check.formatted(v, text)
			return text, true
		}
	}}
}

// Pattern returns a [Key] for the pattern in mux that matches the request. If mux is nil it uses
// [http.Request.Pattern], which is set only when the middleware runs between a mux and a
// handler.
func Pattern(mux *http.ServeMux) Key {
	return KeyFunc(false, func(r *http.Request) (string, bool) {
		pattern := r.Pattern
		if mux != nil {
			_, pattern = mux.Handler(r)
		}
		return pattern, pattern != ""
	})
}

// Join returns a [Key] that combines several keys, such as user and route. Different lists of
// values always produce different keys.
func Join(parts ...Key) Key {
	joined := Key{}
	forms := make([]keyform.Form, len(parts))
	for i, part := range parts {
		joined.secret, forms[i] = joined.secret || part.secret, part.form
	}
	joined.form = keyform.Join(forms)
	present := make([]presence, len(parts))
	joined.of = func(r *http.Request, check *keyCheck) (string, bool) {
		var b strings.Builder
		any := false
		for i, part := range parts {
			value, found := part.in(r, check)
			present[i].observe(check, found && value != "")
			any = any || found
			b.WriteString(strconv.Itoa(len(value)))
			b.WriteByte(':')
			b.WriteString(value)
		}
		return b.String(), any
	}
	return joined
}

// Or returns a [Key] that uses k if the request has it and other if not: for example the user,
// or the address of an anonymous client. Values of k never collide with values of other.
//
// The key is "1:" followed by k's value, or "2:" followed by other's. Bans and overrides must use
// that key: "1:acme", not "acme". [Key.For] returns it.
func (k Key) Or(other Key) Key {
	present := new(presence)
	return Key{secret: k.secret || other.secret, form: k.form.First(), of: func(r *http.Request, check *keyCheck) (string, bool) {
		if value, found := k.in(r, check); found {
			present.observe(check, value != "")
			return "1:" + value, true
		}
		value, found := other.in(r, check)
		return "2:" + value, found
	}}
}

// For returns the key under which k counts the given value, for use in bans, overrides and
// resets. For [Key.Or] it is a value of the first key. [Join] takes one value for each part.
// Missing values are empty, and extra ones are ignored.
func (k Key) For(values ...string) string { return k.form.Key(values) }

// Hashed returns a [Key] that counts by a digest of k's value, like secret in a rules file. Use it
// for credentials: bans, overrides, peers, state files, daemons and Redis then never have the
// value. [Key.For] returns the digest. Adding Hashed to a rule restarts its counts.
func (k Key) Hashed() Key {
	present := new(presence)
	return Key{form: k.form.Hashed(), of: func(r *http.Request, check *keyCheck) (string, bool) {
		value, found := k.in(r, check)
		if !found {
			return "", false
		}
		present.observe(check, value != "")
		return redact.Digest(value), true
	}}
}

// address is the zero Key.
var address = mustAddress(AddressOptions{})

// in finds the key in a request, and reports what is wrong with it to check, which may be nil.
func (k *Key) in(r *http.Request, check *keyCheck) (key string, found bool) {
	if k.of == nil {
		return address.of(r, check)
	}
	return k.of(r, check)
}
