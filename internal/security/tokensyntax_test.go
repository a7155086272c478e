package security

import (
	"strings"
	"testing"
)

func TestTokenSyntax(t *testing.T) {
	for text, want := range map[string]string{
		"a": "a", "a==, b/+": "a== b/+", "\ufeff# new\r\n a # old\r\n\r\nb\r": "a b", "\xff\xfea\x00\r\x00\n\x00": "a",
		"": "", "# a": "", "Bearer s3cret": "", `"s3cret"`: "", "TOKEN=s3cret": "", "s3cret#b": "",
	} {
		tokens, err := ParseTokens(text)
		if strings.Join(tokens, " ") != want || (err != nil) != (want == "") || err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %q, %v; want %q", text, tokens, err, want)
		}
	}
}
