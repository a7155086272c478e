// Package keyform builds the key that the HTTP and gRPC middleware would derive from a request,
// given only the values.
package keyform

import (
	"fmt"

	"github.com/stint-go/stint/internal/redact"
)

// A Form makes a key of the first values and returns the rest. The nil Form uses one value as it is.
type Form func(values []string) (key string, rest []string)

// Key returns the key for values.
func (f Form) Key(values []string) string {
	key, _ := f.next(values)
	return key
}

func (f Form) next(values []string) (key string, rest []string) {
	switch {
	case f != nil:
		return f(values)
	case len(values) == 0:
		return "", nil
	}
	return values[0], values[1:]
}

func (f Form) then(change func(string) string) Form {
	return func(values []string) (string, []string) {
		key, rest := f.next(values)
		return change(key), rest
	}
}

// First returns the form of f as the first of two alternatives.
func (f Form) First() Form { return f.then(func(key string) string { return "1:" + key }) }

// Hashed returns the form of f's digest.
func (f Form) Hashed() Form { return f.then(redact.Digest) }

// Join returns the form of a key with several parts.
func Join(parts []Form) Form {
	return func(values []string) (string, []string) {
		var key []byte
		for _, part := range parts {
			var value string
			value, values = part.next(values)
			key = fmt.Appendf(key, "%d:%s", len(value), value)
		}
		return string(key), values
	}
}
