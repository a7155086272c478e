package route

import (
	"strings"
)

// Unseen is the [Request.Pattern] of a request whose router is in another process, as in forward auth. Many routers
// ignore letter case and a final slash, so the request also matches the patterns that such a router would choose.
// It keeps its other matches, so /HEALTH cannot hide behind /health. Unseen has no slash, so it fits no path.
const Unseen = "unseen"

// matchLeniently calls found with the matches of an escaped path, if its case and its final slash are ignored.
func (t *Table) matchLeniently(q query, path string, found func(m match, reading string)) {
	q.anyCase = true
	asWritten := t.tree.find(q, path)
	equivalent := asWritten
	if strings.HasSuffix(path, "/") {
		equivalent = t.findWithoutSlash(q, path, asWritten)
	}
	for _, m := range distinct(asWritten, equivalent) {
		if m.pattern != "" {
			found(m, path)
		}
	}
	if !t.Ignore.Extension {
		return
	}
	for _, variant := range t.Ignore.variants(strings.TrimSuffix(path, "/")) { // /LOGIN.json
		if m := t.tree.find(q, Clean(variant)); m.specificity() > equivalent.specificity() {
			found(m, path)
		}
	}
}

// fold returns the form that all spellings of a segment share, whatever their case.
func fold(text string) string {
	if !strings.ContainsFunc(text, func(c rune) bool { return c > 0x7f }) {
		return strings.ToLower(text) // which need not allocate
	}
	return strings.ToLower(strings.ToUpper(text))
}
