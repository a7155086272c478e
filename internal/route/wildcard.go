package route

import (
	"path"
	"slices"
	"strings"
)

// Paths returns the escaped readings of r's path for which [Table.Match] has returned pattern. Its wildcards can
// have another value in each: under /orgs/{org}/, ServeMux serves /orgs/a/../b/ for b, and chi serves it for a.
func (t *Table) Paths(r Request, pattern string) (all []string) {
	route := served(r.Pattern)
	if hasOneReading(r.URL) && route.excess(r.URL.Path) <= 0 {
		return []string{r.URL.EscapedPath()}
	}
	t.eachMatch(r, func(m match, reading string) {
		if m.pattern == pattern && !slices.Contains(all, reading) {
			all = append(all, reading)
		}
	})
	return all
}

// HasWildcard reports whether a valid pattern has {name} or {name...}.
func HasWildcard(pattern, name string) bool {
	return strings.Contains(pattern, "/{"+name+"}") || strings.Contains(pattern, "/{"+name+"...}")
}

// Wildcard returns the decoded value of pattern's wildcard name in one of [Table.Paths], without the parameters
// and the extension that o ignores. The value keeps its case. It is empty if the path omits an optional segment.
//
// ok is false if the wildcard is missing, or falls on a segment that cleaning removes, as in /orgs/./acme/.
// Otherwise everyone who spells a path like that would share one value.
func (o *Ignore) Wildcard(pattern, name, reading string) (value string, ok bool) {
	if o.Parameters {
		reading = mapSegments(reading, func(_ int, text string) string { return cutAt(text, ";") })
	}
	for _, _, rest := Split(pattern); rest != ""; {
		var want, got string
		want, rest = CutSegment(rest)
		if want == "{"+name+"...}" {
			return o.trimExtension(path.Clean("/" + unescape(reading))[1:]), true
		}
		if reading != "" {
			got, reading = CutSegment(reading)
		}
		if want != "{"+name+"}" {
			continue
		}

		value = unescape(got)
		if value == "." || value == ".." || value == "" && reading != "" {
			return "", false
		}
		if isLast := reading == "" || reading == "/" && o.TrailingSlash; isLast {
			value = o.trimExtension(value)
		}
		return value, true
	}
	return "", false
}

func (o *Ignore) trimExtension(text string) string {
	if o.Extension {
		return strings.TrimSuffix(text, path.Ext(text))
	}
	return text
}
