package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxFaults is how many faults of a file are told one by one.
const maxFaults = 100

// A Fault is one thing that is wrong with a file of rules.
type Fault struct {
	File      string
	Line, Col int    // from 1
	Field     string // such as limits.api.overrides; empty for what is no YAML
	Text      string // what is wrong, and what to do about it
}

// Error is file:line:col: field: what is wrong: what to do.
func (f Fault) Error() string {
	if f.Field == "" {
		return fmt.Sprintf("%s:%d:%d: %s", f.File, f.Line, f.Col, f.Text)
	}
	return fmt.Sprintf("%s:%d:%d: %s: %s", f.File, f.Line, f.Col, f.Field, f.Text)
}

// Faults are all that is wrong with a file, in its order.
type Faults []Fault

// Error is a line for each fault, the first hundred of them.
func (f Faults) Error() string {
	lines := make([]string, 0, len(f))
	for i, fault := range f {
		if i == maxFaults {
			lines = append(lines, fmt.Sprintf("%s: and %d more errors", fault.File, len(f)-i))
			break
		}
		lines = append(lines, fault.Error())
	}
	return strings.Join(lines, "\n")
}

// err sorts the faults, and is nil if there are none.
func (f Faults) err() error {
	if len(f) == 0 {
		return nil
	}
	slices.SortStableFunc(f, func(a, b Fault) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Col, b.Col))
	})
	return f
}

// oneOf says what a word that is none of them should be: the one that it was meant to be, if
// that can be guessed, or any of them.
func oneOf(word string, words []string) string {
	const most = 16 // of a long list nobody reads the end
	best, least := "", max(1, (len(word)+1)/3)+1
	for _, w := range words {
		if d := distance(word, w, least); d < least {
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

// distance is in how many letters two words differ: added, left out, changed or swapped with
// the next. It may be too low if it is not below most.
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
