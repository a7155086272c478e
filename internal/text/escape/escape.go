// Package escape makes text from peers, servers and users safe to show on a terminal.
package escape

import (
	"fmt"
	"io"
	"strings"
	"unicode"
)

// Line returns text with its control characters, line breaks and bidirectional controls
// written as \uXXXX. Invalid UTF-8 becomes U+FFFD.
func Line(text string) string { return except(text, "") }

// Error returns an error that wraps err and whose message is escaped as by [Line]. It returns err
// itself if that needs no escaping. err must not be nil, or a list with one error per line.
func Error(err error) error {
	if text := err.Error(); Line(text) == text {
		return err
	}
	return escapedError{err}
}

type escapedError struct{ err error }

func (e escapedError) Error() string { return Line(e.err.Error()) }
func (e escapedError) Unwrap() error { return e.err }

// Writer returns a writer that escapes like [Line] but keeps newlines and tabs. JSON strings
// keep their value. Each write must consist of whole characters.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ out io.Writer }

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.out, except(string(p), "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

func except(text, keep string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) && !strings.ContainsRune(keep, r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
