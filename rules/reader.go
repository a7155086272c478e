package rules

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/stint-go/stint/internal/escape"
)

// reader walks the YAML nodes of a file and collects validation errors.
type reader struct {
	file   string
	faults Faults
}

func (r *reader) fault(at node, field, format string, args ...any) {
	if len(r.faults) > maxCollected {
		return
	}
	text := fmt.Sprintf(format, args...)
	if len(r.faults) == maxCollected {
		text = fmt.Sprintf("more than %d problems: fix these to see the rest", maxCollected)
	}
	r.faults = append(r.faults, Fault{
		File: r.file, Line: max(at.Line, 1), Col: max(at.Column, 1), Field: escape.Line(field), Text: escape.Line(text),
	})
}

// document returns the only YAML document in text, or nil after reporting an error.
func (r *reader) document(text string) node {
	top := &yaml.Node{Line: 1, Column: 1}
	if len(text) > maxBytes {
		r.fault(top, "", "the file has %d bytes: use at most %d", len(text), maxBytes)
		return nil
	}
	if !utf8.ValidString(text) {
		r.fault(broken(text), "", "invalid UTF-8: save the file as UTF-8")
		return nil
	}
	text = strings.TrimPrefix(text, "\ufeff")
	if i := excessNode(text, maxNodes); i >= 0 {
		r.fault(positionAfter(text[:i]), "", "more than %d entries in one field, or %d keys and values in all: "+
			"use networks, and limits keyed by caller, instead of long lists", maxEntries, maxNodes)
		return nil
	}
	in := yaml.NewDecoder(strings.NewReader(text))
	var doc, more yaml.Node
	switch err := in.Decode(&doc); {
	case errors.Is(err, io.EOF) || err == nil && (len(doc.Content) == 0 || isNull(doc.Content[0])):
		r.fault(top, "", "the file is empty: define at least one limit")
		return nil
	case err != nil:
		r.syntax(text, err)
		return nil
	}
	switch err := in.Decode(&more); {
	case err == nil:
		r.fault(&more, "", "multiple YAML documents: merge them and remove the --- line")
		return nil
	case !errors.Is(err, io.EOF):
		r.syntax(text, err)
		return nil
	}
	if r.plain(doc.Content[0]); len(r.faults) > 0 {
		return nil // the rest cannot be interpreted reliably
	}
	return doc.Content[0]
}

// broken returns the position of the first invalid UTF-8 byte.
func broken(text string) node {
	at := &yaml.Node{Line: 1}
	for len(text) > 0 {
		c, size := utf8.DecodeRuneInString(text)
		if at.Column++; c == utf8.RuneError && size == 1 {
			break
		}
		if c == '\n' {
			at.Line, at.Column = at.Line+1, 0
		}
		text = text[size:]
	}
	return at
}

// positionAfter returns the position of the character that follows text.
func positionAfter(text string) node {
	line := text[strings.LastIndexByte(text, '\n')+1:]
	return &yaml.Node{Line: 1 + strings.Count(text, "\n"), Column: 1 + utf8.RuneCountInString(line)}
}

// syntaxCauses lists typing and pasting mistakes that the YAML library's errors do not name. The
// group of each expression marks the position.
var syntaxCauses = []struct {
	match *regexp.Regexp
	text  string
}{
	{regexp.MustCompile("(?m)^(```)"), "Markdown code fence: remove the ``` lines"},
	{regexp.MustCompile(`(?m)^ *(\t)[ \t]*[^\s#]`), "tab in the indentation: indent with spaces"},
	{regexp.MustCompile(`(?m)^(?:[^#\n]*[:-])? *(\x{a0})`), "no-break space (U+00A0): replace it with an ordinary space"},
	{regexp.MustCompile(`(?m)^[ -]*(\*)`), "* starts an alias and is not a wildcard: use default for all routes, or omit the method or host"},
}

func (r *reader) syntax(source string, err error) {
	at, text := &yaml.Node{}, err.Error()
	if load := (*yaml.LoadError)(nil); errors.As(err, &load) {
		at.Line, at.Column, text = load.Mark.Line, load.Mark.Column, load.Message
	}
	for _, cause := range syntaxCauses {
		if m := cause.match.FindStringSubmatchIndex(source); m != nil {
			if found := positionAfter(source[:m[2]]); found.Line == at.Line || found.Line == at.Line-1 {
				r.fault(found, "", "invalid YAML: %s", cause.text)
				return
			}
		}
	}
	r.fault(at, "", "invalid YAML: %s: check this line and the one before; indent with spaces, and quote text that contains \": \" or \" #\"", text)
}

// plain rejects tags, anchors and aliases. Aliases could expand a small file into a huge one.
func (r *reader) plain(n node) {
	switch {
	case n.Kind == yaml.AliasNode:
		r.fault(n, "", "YAML alias *%s is not supported: write out the value", n.Value)
	case n.Anchor != "":
		r.fault(n, "", "YAML anchor &%s is not supported: remove it", n.Anchor)
	case n.Style&yaml.TaggedStyle != 0:
		r.fault(n, "", "YAML tag %s is not supported: remove it", n.Tag)
	}
	for _, child := range n.Content {
		r.plain(child)
	}
}

// entry is one field of a mapping.
type entry struct {
	name  string
	at    node // of the name
	value node
	field string // the whole path
}

// entries returns the fields of a mapping in order. It reports and skips duplicates.
func (r *reader) entries(n node, field, want string) []entry {
	if n.Kind != yaml.MappingNode {
		r.fault(n, field, "found %s: expected %s", form(n), want)
		return nil
	}
	all := make([]entry, 0, len(n.Content)/2)
	lines := make(map[string]int, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		at, value := n.Content[i], n.Content[i+1]
		e := entry{name: at.Value, at: at, value: value, field: join(field, at.Value)}
		switch line, twice := lines[e.name]; {
		case at.Kind != yaml.ScalarNode:
			r.fault(at, field, "found %s: expected a field name", form(at))
			continue
		case twice:
			r.fault(at, e.field, "already defined on line %d: remove one", line)
			continue
		}
		lines[e.name] = at.Line
		all = append(all, e)
	}
	return all
}

// items returns the elements of a list. A scalar counts as a list of one.
func (r *reader) items(n node, field, want string) []node {
	switch {
	case n.Kind == yaml.SequenceNode:
		return n.Content
	case n.Kind == yaml.ScalarNode && !isNull(n):
		return []node{n}
	}
	r.fault(n, field, "found %s: expected %s", form(n), want)
	return nil
}

// word is the text of a single value.
func (r *reader) word(n node, field, want string) (string, bool) {
	if n.Kind != yaml.ScalarNode || isNull(n) || n.Value == "" {
		r.fault(n, field, "found %s: expected %s", form(n), want)
		return "", false
	}
	return n.Value, true
}

func (r *reader) boolean(n node, field string) bool {
	if n.Kind != yaml.ScalarNode || n.Tag != "!!bool" {
		r.fault(n, field, "found %s: expected true or false", form(n))
		return false
	}
	return strings.EqualFold(n.Value, "true")
}

// integer parses an integer from least to most.
func (r *reader) integer(n node, field string, least, most int64) (int64, bool) {
	v, err := strconv.ParseInt(n.Value, 10, 64)
	if n.Kind != yaml.ScalarNode || n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 || err != nil || v < least || v > most {
		r.fault(n, field, "found %s: expected an unquoted integer from %d to %d", form(n), least, most)
		return 0, false
	}
	return v, true
}

func isNull(n node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// form describes an unexpected node for an error message.
func form(n node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Kind == yaml.AliasNode:
		return "an alias"
	case isNull(n), n.Value == "":
		return "no value"
	}
	return quote(n.Value)
}

// quote quotes and truncates text for an error message.
func quote(text string) string {
	const most = 80
	if len(text) > most {
		return fmt.Sprintf("%q (%d bytes)", strings.ToValidUTF8(text[:most], "")+"…", len(text))
	}
	return strconv.Quote(text)
}

// join is the path of a field below another.
func join(field, name string) string {
	if name == "" || strings.ContainsAny(name, " .[]\"\\") || strings.ContainsFunc(name, unprintable) || len(name) > 80 {
		return field + "[" + quote(name) + "]"
	}
	if field == "" {
		return name
	}
	return field + "." + name
}

func index(field string, i int) string { return field + "[" + strconv.Itoa(i) + "]" }
