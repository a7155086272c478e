package rules

import (
	"net/http"
	"net/url"
	"path"
	"strings"
)

// router finds the pattern that an [http.ServeMux] would choose for a request. A ServeMux compares
// each new pattern with every prefix pattern, which takes seconds for thousands of routes. The
// router leaves syntax and conflicts to ServeMux, but shows it only patterns that overlap.
//
// Patterns form a tree whose levels are the host, the method and the path segments. The zero
// value is empty.
type router struct {
	root  branch
	edges map[edge]*branch
}

type edge struct {
	from  *branch
	label string
}

type branch struct {
	exact, prefix string    // the patterns that end here, if any
	wildcard      *branch   // the child for {name}
	children      []*branch // including wildcard
}

// finalSlash is the label of {$}, and of the slash at the end of a request's path.
const finalSlash = "/"

// splitPattern returns the parts of "METHOD HOST/PATH". Missing parts are empty.
func splitPattern(pattern string) (method, host, path string) {
	if i := strings.IndexAny(pattern, " \t"); i >= 0 {
		method, pattern = pattern[:i], strings.TrimLeft(pattern[i:], " \t")
	}
	if i := strings.IndexByte(pattern, '/'); i >= 0 {
		return method, pattern[:i], pattern[i:]
	}
	return method, pattern, ""
}

// cutSegment splits "/a/b" into "a" and "/b".
func cutSegment(path string) (segment, rest string) {
	if i := strings.IndexByte(path[1:], '/'); i >= 0 {
		return path[1 : i+1], path[i+1:]
	}
	return path[1:], ""
}

// matchesAll reports whether the rest of a valid pattern's path is "/" or "/{name...}".
func matchesAll(path string) bool {
	if path == "" {
		return false
	}
	segment, _ := cutSegment(path)
	return path == "/" || isWildcard(segment) && strings.HasSuffix(segment, "...}")
}

func isWildcard(segment string) bool { return strings.HasPrefix(segment, "{") && segment != "{$}" }

// labelOf returns the edge label of an escaped segment that is not a wildcard.
func labelOf(segment string) string {
	if segment == "{$}" {
		return finalSlash
	}
	if label, err := url.PathUnescape(segment); err == nil {
		return label
	}
	return segment
}

// add adds a pattern. Like [http.ServeMux.Handle], it panics if the pattern is invalid or
// conflicts with an earlier one.
func (t *router) add(pattern string) {
	mustCoexist(pattern)
	method, host, path := splitPattern(pattern)
	b := t.grow(&t.root, host)
	methods := b.children
	if method != "" && method != http.MethodGet && method != http.MethodHead {
		methods = []*branch{t.edges[edge{b, ""}], t.edges[edge{b, method}]}
	}
	for _, m := range methods {
		t.checkOverlaps(m, path, pattern)
	}
	for b = t.grow(b, method); path != ""; {
		if matchesAll(path) {
			b.prefix = pattern
			return
		}
		var segment string
		if segment, path = cutSegment(path); !isWildcard(segment) {
			b = t.grow(b, labelOf(segment))
			continue
		}
		if b.wildcard == nil {
			b.wildcard = new(branch)
			b.children = append(b.children, b.wildcard)
		}
		b = b.wildcard
	}
	b.exact = pattern
}

// mustCoexist panics unless one ServeMux accepts all the patterns.
func mustCoexist(patterns ...string) {
	var mux http.ServeMux
	for _, pattern := range patterns {
		mux.Handle(pattern, http.NotFoundHandler())
	}
}

// grow returns the child of b with the label, and creates it if necessary.
func (t *router) grow(b *branch, label string) *branch {
	child := t.edges[edge{b, label}]
	if child == nil {
		if t.edges == nil {
			t.edges = map[edge]*branch{}
		}
		child = new(branch)
		t.edges[edge{b, label}] = child
		b.children = append(b.children, child)
	}
	return child
}

// checkOverlaps checks pattern against the patterns under b that may overlap path, which is the
// rest of its path.
func (t *router) checkOverlaps(b *branch, path, pattern string) {
	if b == nil {
		return
	}
	all := matchesAll(path)
	if b.exact != "" && (path == "" || all) {
		mustCoexist(b.exact, pattern)
	}
	if path == "" {
		return
	}
	if b.prefix != "" {
		mustCoexist(b.prefix, pattern)
	}
	segment, rest := cutSegment(path)
	next := b.children
	if all {
		rest = path
	} else if !isWildcard(segment) {
		next = []*branch{t.edges[edge{b, labelOf(segment)}], b.wildcard}
	}
	for _, child := range next {
		t.checkOverlaps(child, rest, pattern)
	}
}

// find returns the pattern for r, or "" if none matches. Where ServeMux would redirect, it
// returns the pattern of the target, or for CONNECT its path.
func (t *router) find(r *http.Request) string {
	host, escaped := plainHost(r.Host), r.URL.EscapedPath()
	if r.Method != http.MethodConnect {
		escaped = canonicalPath(escaped)
	}
	pattern, whole := t.lookup(host, r.Method, escaped)
	if !whole && escaped != "" && !strings.HasSuffix(escaped, "/") {
		if target, whole := t.lookup(host, r.Method, escaped+"/"); whole {
			if r.Method == http.MethodConnect {
				return canonicalPath(r.URL.Path) + "/"
			}
			return target
		}
	}
	return pattern
}

// canonicalPath removes dot segments and repeated slashes, and keeps a final slash.
func canonicalPath(p string) string {
	if !strings.HasPrefix(p, "/") {
		p = "/" + p
	}
	clean := path.Clean(p)
	if strings.HasSuffix(p, "/") && clean != "/" {
		clean += "/"
	}
	return clean
}

// lookup returns the most specific pattern, and whether it matches the whole path rather than a
// prefix.
func (t *router) lookup(host, method, path string) (pattern string, whole bool) {
	methods := []string{method, ""}
	if method == http.MethodHead {
		methods = []string{method, http.MethodGet, ""}
	}
	for _, host := range []string{host, ""} {
		b := t.edges[edge{&t.root, host}]
		if b == nil {
			continue
		}
		for _, method := range methods {
			if pattern, whole = t.descend(t.edges[edge{b, method}], path); pattern != "" {
				return pattern, whole
			}
		}
	}
	return "", false
}

func (t *router) descend(b *branch, path string) (pattern string, whole bool) {
	if b == nil {
		return "", false
	}
	if path == "" {
		return b.exact, b.exact != ""
	}
	segment, rest := cutSegment(path)
	label := labelOf(segment)
	if path == "/" {
		label = finalSlash
	}
	pattern, whole = t.descend(t.edges[edge{b, label}], rest)
	if pattern == "" && label != finalSlash {
		pattern, whole = t.descend(b.wildcard, rest)
	}
	if pattern == "" {
		return b.prefix, b.prefix != "" && path == "/"
	}
	return pattern, whole
}
