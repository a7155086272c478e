package escape

import (
	"errors"
	"testing"
)

func TestLine(t *testing.T) {
	for text, want := range map[string]string{
		`nœud 東京 "a\b"`:          `nœud 東京 "a\b"`,
		"\x1b[2J\t\n":            `\u001b[2J\u0009\u000a`,
		"\x7f\u009b\u202e\u2028": `\u007f\u009b\u202e\u2028`,
		"\x9b2J":                 "\ufffd2J",
	} {
		if got := Line(text); got != want {
			t.Errorf("Line(%q) = %q, want %q", text, got, want)
		}

		err := errors.New(text)
		if got := Error(err); got.Error() != want || !errors.Is(got, err) || (got == err) != (text == want) {
			t.Errorf("Error(%q) = %q, want %q, wrapped only if it differs", text, got, want)
		}
	}
}
