package yamlfile

import "strings"

// MaxNodes is the maximum number of YAML keys and values. The YAML library builds its whole tree
// before any other limit can be checked, at about 200 bytes per node, and 4 MiB can hold four
// million nodes. A file that reaches every size limit of package rules has 700,000.
const MaxNodes = 750_000

// maxEntries is the maximum length of one list or mapping. It exceeds rules.MaxListed so that a list that
// is slightly too long gets the more specific error.
const maxEntries = 120_000

// maxDepth is the nesting at which the YAML library stops with its own error.
const maxDepth = 10_000

// collection is a list or mapping that has not ended yet.
type collection struct {
	entries int
	weight  int // in flow style, the nodes per entry
	level   int // in block style, twice the indentation, plus one for a list
}

// ExcessNode estimates the YAML nodes in text from its punctuation, without building them. It
// returns the offset at which they exceed most or a collection exceeds maxEntries, or -1.
func ExcessNode(text string, most int) int {
	blank := func(i int) bool { return i < 0 || i >= len(text) || text[i] <= ' ' }
	var open, blocks []collection // in flow and block style
	indent, entries := 0, 0       // of the current line and collection
	addToBlock := func(level int) {
		for len(blocks) > 0 && blocks[len(blocks)-1].level > level {
			blocks = blocks[:len(blocks)-1]
		}
		if len(blocks) == 0 || blocks[len(blocks)-1].level < level {
			blocks = append(blocks, collection{level: level})
		}
		blocks[len(blocks)-1].entries++
		entries = blocks[len(blocks)-1].entries
	}

	plain := false // within an unquoted scalar, where most punctuation is text
	for i, nodes := 0, 0; i < len(text); i++ {
		flow := len(open) > 0
		switch c := text[i]; {
		case c == ' ' || c == '\t':
			continue
		case c == '\n' || c == '\r':
			indent = len(text[i+1:]) - len(strings.TrimLeft(text[i+1:], " "))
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
			open, nodes = append(open, collection{weight: 1}), nodes+1
		case c == '{' && !plain:
			open, nodes = append(open, collection{weight: 2}), nodes+2
		case c == ',' && flow:
			last := &open[len(open)-1]
			last.entries++
			nodes, entries = nodes+last.weight, last.entries
		case (c == ']' || c == '}') && flow:
			open = open[:len(open)-1]
		case c == '-' && !plain && blank(i+1):
			nodes++
			addToBlock(2*indent + 1)
		case c == ':' && (blank(i+1) || flow && !plain), c == '?' && !plain && blank(i+1):
			if !flow {
				addToBlock(2 * indent)
			}
			if !flow || open[len(open)-1].weight == 1 {
				nodes += 2
			}
		default:
			plain = true
			continue
		}

		if plain = false; nodes > most || entries > maxEntries {
			return i
		}
		if len(open) > maxDepth {
			break
		}
	}
	return -1
}
