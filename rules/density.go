package rules

import "strings"

// maxNodes is the maximum number of YAML keys and values. The YAML library builds its whole tree
// before any other limit can be checked, at about 200 bytes per node, and maxBytes can hold four
// million nodes. A file that reaches MaxLimits, MaxRoutes, MaxListed and maxItems at once has
// 700,000.
const maxNodes = 750_000

// maxDepth is the nesting at which the YAML library stops with its own error.
const maxDepth = 10_000

// excessNode estimates the YAML nodes in text from its punctuation, without building them. It
// returns the offset at which they exceed most, or -1.
func excessNode(text string, most int) int {
	blank := func(i int) bool { return i < 0 || i >= len(text) || text[i] <= ' ' }
	var open []byte // nodes per element of each open [ or {
	plain := false  // within an unquoted scalar, where most punctuation is text
	for i, nodes := 0, 0; i < len(text); i++ {
		flow := len(open) > 0
		switch c := text[i]; {
		case c == ' ' || c == '\t':
			continue
		case c == '\n' || c == '\r':
		case c == '#' && blank(i-1):
			n := strings.IndexAny(text[i:], "\r\n")
			if n < 0 {
				return -1
			}
			i += n
		case (c == '"' || c == '\'') && !plain:
			for i++; i < len(text) && text[i] != c; i++ {
				if c == '"' && text[i] == '\\' {
					i++
				}
			}
		case (c == '&' || c == '!' || strings.HasPrefix(text[i:], "--- ")) && !plain: // may precede [ or {
			for !blank(i+1) && !strings.ContainsRune(",]}", rune(text[i+1])) {
				i++
			}
		case c == '[' && !plain:
			open, nodes = append(open, 1), nodes+1
		case c == '{' && !plain:
			open, nodes = append(open, 2), nodes+2
		case c == ',' && flow:
			nodes += int(open[len(open)-1])
		case (c == ']' || c == '}') && flow:
			open = open[:len(open)-1]
		case c == '-' && !plain && blank(i+1):
			nodes++
		case c == ':' && (blank(i+1) || flow && !plain), c == '?' && !plain && blank(i+1):
			if !flow || open[len(open)-1] == 1 {
				nodes += 2
			}
		default:
			plain = true
			continue
		}
		if plain = false; nodes > most {
			return i
		}
		if len(open) > maxDepth {
			break
		}
	}
	return -1
}
