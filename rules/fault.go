package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint/internal/text/escape"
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

func (f Faults) sort() {
	slices.SortStableFunc(f, func(a, b Fault) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Col, b.Col))
	})
}

func unprintable(c rune) bool { return !strconv.IsPrint(c) }
