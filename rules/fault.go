package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint/internal/escape"
)

// maxFaults is the number of errors that Faults.Error lists.
const maxFaults = 100

// maxCollected bounds the memory for the errors or warnings of one file.
const maxCollected = 10_000

// A Fault is one validation error or warning for a rules file.
type Fault struct {
	File      string
	Line, Col int    // 1-based
	Field     string // such as limits.api.overrides; empty for syntax and whole-file errors
	Text      string // the problem and how to fix it
}

// Error returns "file:line:col: field: text".
func (f Fault) Error() string {
	if f.Field == "" {
		return fmt.Sprintf("%s:%d:%d: %s", escape.Line(f.File), f.Line, f.Col, f.Text)
	}
	return fmt.Sprintf("%s:%d:%d: %s: %s", escape.Line(f.File), f.Line, f.Col, f.Field, f.Text)
}

// Faults lists the validation errors or warnings for a file, up to 10,000, in order of position.
type Faults []Fault

// Error returns one line for each of the first 100 errors, then a count of the rest.
func (f Faults) Error() string {
	lines := make([]string, 0, len(f))
	for i, fault := range f {
		if i == maxFaults {
			lines = append(lines, fmt.Sprintf("%s: and %d more errors", escape.Line(fault.File), len(f)-i))
			break
		}
		lines = append(lines, fault.Error())
	}
	return strings.Join(lines, "\n")
}

// err returns the sorted errors, or nil if there are none.
func (f Faults) err() error {
	if len(f) == 0 {
		return nil
	}
	f.sort()
	return f
}

func (f Faults) sort() {
	slices.SortStableFunc(f, func(a, b Fault) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Col, b.Col))
	})
}

func unprintable(c rune) bool { return !strconv.IsPrint(c) }

// oneOf returns a hint for an unknown word: the closest match, or a list of valid words.
func oneOf(word string, words []string) string {
	const most = 16 // keeps the message short
	word = strings.ToLower(word)
	best, least := "", max(1, (len(word)+1)/3)+1
	for _, w := range words {
		if d := distance(word, strings.ToLower(w), least); d < least {
			best, least = w, d
		}
	}
	switch {
	case best != "":
		return fmt.Sprintf("did you mean %s?", best)
	case len(words) == 0:
		return "none are defined: define one first"
	case len(words) > most:
		return fmt.Sprintf("use one of %s, … (%d more)", strings.Join(words[:most], ", "), len(words)-most)
	}
	return "use one of " + strings.Join(words, ", ")
}

// distance returns the edit distance between a and b, counting insertions, deletions,
// substitutions and adjacent swaps. Distances above most may be reported as most.
func distance(a, b string, most int) int {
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
