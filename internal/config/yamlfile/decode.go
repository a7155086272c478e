// Package yamlfile decodes YAML configuration in bounded memory and words its errors.
package yamlfile

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// A Problem is the reason why a file cannot be decoded.
type Problem struct {
	At   *yaml.Node // only the position is set
	Text string
}

// A Cause explains a syntax error near the first group of Match.
type Cause struct {
	Match *regexp.Regexp
	Text  string
}

// Decode returns the content of the first document, or nil if that is empty or invalid, and the
// second document, if any. extra is a mistake that is typical of the caller's format.
// sizeAdvice ends the message for a file with too many entries.
func Decode(text string, extra Cause, sizeAdvice string) (top, second *yaml.Node, problem *Problem) {
	for i, c := range text {
		if c == utf8.RuneError && !strings.HasPrefix(text[i:], "\ufffd") { // unless the file has that character
			return nil, nil, &Problem{positionAfter(text[:i]), "invalid UTF-8: save the file as UTF-8"}
		}
	}
	text = strings.TrimPrefix(text, "\ufeff")
	if i := ExcessNode(text, MaxNodes); i >= 0 {
		return nil, nil, &Problem{positionAfter(text[:i]), fmt.Sprintf("more than %d entries in one field, or %d keys and values in all: %s",
			maxEntries, MaxNodes, sizeAdvice)}
	}
	in := yaml.NewDecoder(strings.NewReader(text))
	var doc, more yaml.Node
	switch err := in.Decode(&doc); {
	case errors.Is(err, io.EOF) || err == nil && (len(doc.Content) == 0 || IsNull(doc.Content[0])):
		return nil, nil, nil
	case err != nil:
		return nil, nil, syntaxProblem(text, err, extra)
	}
	switch err := in.Decode(&more); {
	case err == nil:
		second = &more
	case !errors.Is(err, io.EOF):
		problem = syntaxProblem(text, err, extra)
	}
	return doc.Content[0], second, problem
}

// positionAfter returns the position of the character that follows text.
func positionAfter(text string) *yaml.Node {
	line := text[strings.LastIndexByte(text, '\n')+1:]
	return &yaml.Node{Line: 1 + strings.Count(text, "\n"), Column: 1 + utf8.RuneCountInString(line)}
}

// syntaxCauses lists typing and pasting mistakes that the YAML library's errors do not name.
var syntaxCauses = []Cause{
	{regexp.MustCompile("(?m)^(```)"), "Markdown code fence: remove the ``` lines"},
	{regexp.MustCompile(`(?m)^ *(\t)[ \t]*[^\s#]`), "tab in the indentation: indent with spaces"},
	{regexp.MustCompile(`(?m)^(?:[^#\n]*[:-])? *(\x{a0})`), "no-break space (U+00A0): replace it with an ordinary space"},
}

func syntaxProblem(source string, err error, extra Cause) *Problem {
	at, text := &yaml.Node{}, err.Error()
	if load := (*yaml.LoadError)(nil); errors.As(err, &load) {
		at.Line, at.Column, text = load.Mark.Line, load.Mark.Column, load.Message
	}
	for _, cause := range append(slices.Clip(syntaxCauses), extra) {
		if m := cause.Match.FindStringSubmatchIndex(source); m != nil {
			if found := positionAfter(source[:m[2]]); found.Line == at.Line || found.Line == at.Line-1 {
				return &Problem{found, "invalid YAML: " + cause.Text}
			}
		}
	}
	return &Problem{at, fmt.Sprintf("invalid YAML: %s: check this line and the one before; indent with spaces, and quote text that contains \": \" or \" #\"", text)}
}
