package security

import (
	"strings"
	"unicode"
	"unicode/utf16"
)

// PlainText removes a byte order mark, converts line endings, and decodes UTF-16, which
// Windows PowerShell writes for "stint keygen > FILE".
func PlainText(text string) string {
	text, _ = DecodeUTF16(text)
	return strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)
}

// TrimSecret removes what editors and shells put around a password or URL that they save: white space,
// line breaks and a byte order mark. It also decodes UTF-16.
//
// Stint ignores those characters around a token, the status page's password, a Redis URL and the lines
// of a key file. A password inside a Redis URL is sent unchanged. Config.ClusterKeys and Config.HashSeed
// are not trimmed either, because they are raw bytes of an exact length.
func TrimSecret(text string) string {
	text, _ = DecodeUTF16(text)
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// DecodeUTF16 converts text that has a UTF-16 byte order mark, and reports whether it ends with half
// a code unit, which is dropped. It returns other text unchanged.
func DecodeUTF16(text string) (_ string, truncated bool) {
	for high, mark := range []string{"\xfe\xff", "\xff\xfe"} { // high is the index of the high byte
		if strings.HasPrefix(text, mark) {
			units := make([]uint16, len(text)/2)
			for i := range units {
				units[i] = uint16(text[2*i+high])<<8 | uint16(text[2*i+1-high])
			}
			return string(utf16.Decode(units)), len(text)%2 != 0
		}
	}
	return text, false
}
