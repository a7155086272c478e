package yamlfile

import (
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// IsNull reports whether n is null or has no value.
func IsNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// IsManifest reports whether doc has the field that every Kubernetes object has.
func IsManifest(doc *yaml.Node) bool {
	for i := 0; doc.Kind == yaml.MappingNode && i < len(doc.Content); i += 2 {
		if doc.Content[i].Value == "apiVersion" {
			return true
		}
	}
	return false
}

// Describe describes an unexpected node for an error message.
func Describe(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Kind == yaml.AliasNode:
		return "an alias"
	case IsNull(n), n.Value == "":
		return "no value"
	}
	return Quote(n.Value)
}

// Quote quotes and truncates text for an error message.
func Quote(text string) string {
	const most = 80
	if len(text) > most {
		return fmt.Sprintf("%q (%d bytes)", strings.ToValidUTF8(text[:most], "")+"…", len(text))
	}
	return strconv.Quote(text)
}

// OneOf returns a hint for an unknown word: the closest match, or a list of valid words.
func OneOf(word string, words []string) string {
	const most = 16 // keeps the message short
	switch best := Closest(word, words); {
	case best != "":
		return fmt.Sprintf("did you mean %s?", best)
	case len(words) == 0:
		return "none are defined: define one first"
	case len(words) > most:
		return fmt.Sprintf("use one of %s, … (%d more)", strings.Join(words[:most], ", "), len(words)-most)
	}
	return "use one of " + strings.Join(words, ", ")
}

// Closest returns the one of words that word is most likely a misspelling of, or "".
func Closest(word string, words []string) string {
	word = strings.ToLower(word)
	best, least := "", max(1, (len(word)+1)/3)+1
	for _, w := range words {
		if d := Distance(word, strings.ToLower(w), least); d < least {
			best, least = w, d
		}
	}
	return best
}

// Distance returns the edit distance between a and b, counting insertions, deletions,
// substitutions and adjacent swaps. Distances above most may be reported as most.
func Distance(a, b string, most int) int {
	if d := len(a) - len(b); d >= most || -d >= most {
		return most
	}
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			same := 1
			if a[i-1] == b[j-1] {
				same = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+same)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
