package main

import (
	"errors"
	"regexp"
	"strings"
)

var marked = regexp.MustCompile(`(?s)(<!-- bench:([a-z-]+) -->\n)(.*?)(<!-- /bench -->)`)

// fill puts into each marked section of a Markdown text what there is to say now. Where that
// is nothing, what was there stays.
func fill(text string, say func(name string) (string, error)) (string, error) {
	found := marked.FindAllStringSubmatch(text, -1)
	if len(found) != strings.Count(text, "<!-- bench:") || len(found) != strings.Count(text, "<!-- /bench -->") {
		return "", errors.New("unmatched marker: pair each <!-- bench:NAME --> with <!-- /bench -->")
	}
	var errs []error
	text = marked.ReplaceAllStringFunc(text, func(section string) string {
		parts := marked.FindStringSubmatch(section)
		now, err := say(parts[2])
		errs = append(errs, err)
		if now == "" {
			return section
		}
		return parts[1] + "\n" + now + "\n" + parts[4]
	})
	return text, errors.Join(errs...)
}
