package route

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// A PrefixCheck finds a pattern that never matches because earlier middleware, such as [http.StripPrefix],
// removes the start of its path. It is safe for concurrent use.
type PrefixCheck struct {
	table       *Table
	suspects    map[string][]suspect // by their first literal segment
	hasCatchAll bool
	done        atomic.Bool
}

// A suspect is a pattern that may start with a removed prefix.
type suspect struct {
	pattern string
	depth   int // the number of segments before the first literal one
	matched Presence
}

// A Presence records whether a pattern has matched a request, wherever its rule is mounted.
type Presence interface{ Seen() bool }

var wildcardName = regexp.MustCompile(`\{\w+`)

// NewPrefixCheck returns a check for t, given all its patterns.
func NewPrefixCheck(t *Table, patterns map[string]Presence) *PrefixCheck {
	c := &PrefixCheck{table: t, suspects: map[string][]suspect{}}
	shapes := make(map[shape]bool, len(patterns))
	for pattern := range patterns {
		shapes[shapeOf(pattern)] = true
	}
	for pattern, matched := range patterns {
		s := shapeOf(pattern)
		c.hasCatchAll = c.hasCatchAll || s.path == "/"
		segments := strings.Split(s.path, "/")[1:]
		depth := slices.IndexFunc(segments, func(text string) bool { return text != "" && text[0] != '{' })
		if depth >= 0 && !s.hasShorterSpelling(shapes) {
			literal := unescape(segments[depth])
			c.suspects[literal] = append(c.suspects[literal], suspect{pattern, depth, matched})
		}
	}
	return c
}

// A shape is a pattern without its host and the names of its wildcards.
type shape struct{ method, path string }

func shapeOf(pattern string) shape {
	method, _, path := Split(pattern)
	return shape{method, strings.TrimSuffix(wildcardName.ReplaceAllString(path, "{"), "{...}")}
}

// hasShorterSpelling reports whether all also has s without a prefix, as /exports is for /api/exports.
func (s shape) hasShorterSpelling(all map[shape]bool) bool {
	for _, rest := CutSegment(s.path); len(rest) > len("/"); _, rest = CutSegment(rest) {
		if all[shape{s.method, rest}] || all[shape{"", rest}] {
			return true
		}
	}
	return false
}

// maxCheckedURI bounds the work that a caller can cause. Requests of ordinary length show the same mistake.
const maxCheckedURI = 2048

// Missed returns a pattern that has never matched, but would match r if prefix had not been removed.
// It does so once, and otherwise returns empty strings.
func (c *PrefixCheck) Missed(r *http.Request) (pattern, prefix string) {
	unchanged := len(r.URL.Path) + len(r.URL.RawQuery) + min(len(r.URL.RawQuery), len("?"))
	if len(r.RequestURI) <= unchanged || len(r.RequestURI) > maxCheckedURI || c.done.Load() {
		return "", ""
	}
	sent := sentPath(r.RequestURI)
	// Each escape takes two more bytes. Decoding the path first would allocate for requests that were not shortened.
	removed := len(sent) - 2*strings.Count(sent, "%") - len(r.URL.Path)
	if removed <= 0 || !c.hasSuspect(sent[:removed]) {
		return "", ""
	}
	whole := unescape(sent)
	prefix, stripped := strings.CutSuffix(whole, r.URL.Path)
	if !stripped || whole != Clean(whole) {
		return "", ""
	}
	// Under nested groups, a pattern may have only the inner group's prefix.
	for prefix = strings.TrimSuffix(prefix, "/"); prefix != ""; _, prefix = CutSegment(prefix) {
		pattern = c.table.tree.find(query{method: r.Method, host: Host(r.Host)}, whole).pattern
		// The pattern / is another spelling of /api/, but not of /api/admin/.
		_, _, path := Split(pattern)
		covered := c.hasCatchAll && MatchesAll(strings.TrimPrefix(path, prefix))
		if !covered && c.isSuspect(pattern, prefix) && !c.done.Swap(true) {
			return pattern, prefix
		}
		_, whole = CutSegment(whole)
	}
	return "", ""
}

// hasSuspect reports whether a pattern that has never matched names a segment of prefix. It spares routes
// that are written for the shortened path a second search.
func (c *PrefixCheck) hasSuspect(prefix string) bool {
	for prefix != "" {
		var segment string
		segment, prefix = CutSegment(prefix)
		if slices.ContainsFunc(c.suspects[segment], func(s suspect) bool { return !s.matched.Seen() }) {
			return true
		}
	}
	return false
}

// isSuspect reports whether pattern has never matched, and names a segment of prefix. A wildcard is not
// enough: /{id}/comments matches /api/comments, but may well be written for /api/7/comments.
func (c *PrefixCheck) isSuspect(pattern, prefix string) bool {
	for depth := 0; prefix != ""; depth++ {
		var segment string
		segment, prefix = CutSegment(prefix)
		for _, s := range c.suspects[segment] {
			if s.pattern == pattern && s.depth == depth {
				return !s.matched.Seen()
			}
		}
	}
	return false
}

// sentPath returns the escaped path of a request's target, which may be an absolute URL.
func sentPath(target string) string {
	target = cutAt(target, "?")
	if strings.HasPrefix(target, "/") {
		return target
	}
	_, rest, _ := strings.Cut(target, "://")
	return rest[len(cutAt(rest, "/")):]
}
