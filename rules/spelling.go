package rules

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
)

// pathOptions holds path_ignore: the differences between paths that the service disregards.
type pathOptions struct {
	trailingSlash, extension, parameters bool
	// literals has the spelling of each literal segment of the patterns. It is nil unless case
	// is ignored.
	literals map[segment]string
}

// segment is a decoded, case-folded path segment and its position.
type segment struct {
	position int
	text     string
}

func foldSegment(position int, escaped string) segment {
	if text, err := url.PathUnescape(escaped); err == nil {
		escaped = text
	}
	return segment{position, foldCase(escaped)}
}

// pathIgnore parses path_ignore. The routes must have been parsed.
func (p *parser) pathIgnore(e entry) {
	words := []string{"case", "trailing_slash", "extension", "parameters"}
	want := "any of " + strings.Join(words, ", ")
	o := &p.set.paths
	for i, n := range p.items(e.value, e.field, want) {
		field := index(e.field, i)
		switch word, ok := p.word(n, field, want); {
		case !ok:
		case word == "case":
			if o.literals == nil {
				o.literals = p.literalSegments(n, field)
			}
		case word == "trailing_slash":
			o.trailingSlash = true
		case word == "extension":
			o.extension = true
		case word == "parameters":
			o.parameters = true
		default:
			p.fault(n, field, "unknown value %s: %s", quote(word), oneOf(word, words))
		}
	}
}

func (p *parser) literalSegments(at node, field string) map[segment]string {
	literals := map[segment]string{}
	for _, pattern := range sorted(keysOf(p.set.routes)) {
		for i, text := range strings.Split(pattern, "/") {
			if i == 0 || strings.HasPrefix(text, "{") {
				continue
			}
			key := foldSegment(i, text)
			if other, ok := literals[key]; ok && other != text {
				p.fault(at, field, "route %s has %s where another has %s: use one spelling", quote(pattern), quote(text), quote(other))
				continue
			}
			literals[key] = text
		}
	}
	return literals
}

var (
	decodeDots    = strings.NewReplacer("%2e", ".", "%2E", ".")
	decodeSlashes = strings.NewReplacer("%2f", "/", "%2F", "/")
	backslashes   = strings.NewReplacer(`\`, "/", "%5c", "/", "%5C", "/")
)

// matchAll appends the distinct routes that r may reach, starting with the one that net/http
// would choose. Proxies and services disagree about what a path means, and Stint cannot know which
// reading will be served, so a request is subject to the routes of all of them.
func (s *Set) matchAll(r *http.Request, into []*route) []*route {
	into = append(into, cmp.Or(s.match(r), &unrouted))
	if upper := strings.ToUpper(r.Method); upper != r.Method { // some frameworks serve post as POST
		r = &http.Request{Method: upper, Host: r.Host, URL: r.URL}
		if found := cmp.Or(s.match(r), &unrouted); found != into[0] {
			into = append(into, found)
		}
	}
	o := &s.paths
	lenient := o.literals != nil || o.trailingSlash || o.extension
	if len(s.routes) == 0 || !lenient && r.URL.RawPath == "" && !strings.ContainsAny(r.URL.Path, `\;`) && !strings.Contains(r.URL.Path, "/..") {
		return into
	}
	for _, reading := range o.readings(r.URL) {
		exact := s.matchPath(r, reading)
		best := exact
		for _, variant := range o.variants(reading) {
			// A less specific route is only what the variant falls back to.
			if found := s.matchPath(r, variant); found.specificity() > best.specificity() {
				best = found
			}
		}
		for _, found := range []*route{exact, best} {
			if !slices.Contains(into, found) {
				into = append(into, found)
			}
		}
	}
	return into
}

// readings returns the escaped paths that u may be served as.
func (o *pathOptions) readings(u *url.URL) []string {
	raw := u.RawPath // EscapedPath discards it if it has a character such as #
	if decoded, err := url.PathUnescape(raw); err != nil || decoded != u.Path {
		raw = u.EscapedPath()
	}
	all := expand([]string{raw}, func(p string) string { return cutAt(p, "#") })
	if o.parameters {
		all = expand(all, func(p string) string {
			return mapSegments(p, func(_ int, text string) string { return cutAt(text, ";") })
		})
	}
	for _, r := range []*strings.Replacer{decodeDots, decodeSlashes, backslashes} {
		all = expand(all, r.Replace)
	}
	return expand(all, resolveDots)
}

// resolveDots removes dot segments as RFC 3986 does. Unlike [path.Clean] it counts empty
// segments, so /a//../b is /a/b.
func resolveDots(p string) string {
	if !strings.Contains(p, "//") || !strings.Contains(p, "/..") {
		return p
	}
	var kept []string
	for text := range strings.SplitSeq(strings.TrimPrefix(p, "/"), "/") {
		if text == ".." {
			kept = kept[:max(len(kept)-1, 0)]
		} else if text != "." {
			kept = append(kept, text)
		}
	}
	if strings.HasSuffix(p, "/.") || strings.HasSuffix(p, "/..") {
		kept = append(kept, "")
	}
	return "/" + strings.Join(kept, "/")
}

// variants returns the other paths that path_ignore makes equivalent to an escaped path.
func (o *pathOptions) variants(escaped string) []string {
	bare := path.Clean("/" + escaped)
	all := []string{bare}
	if strings.HasSuffix(escaped, "/") && bare != "/" {
		all[0] += "/"
	}
	if o.trailingSlash { // ServeMux itself adds a missing slash
		all = expand(all, func(string) string { return bare })
	}
	if o.extension {
		all = expand(all, func(p string) string { return strings.TrimSuffix(p, path.Ext(p)) })
	}
	if o.literals != nil {
		all = expand(all, func(p string) string {
			return mapSegments(p, func(i int, text string) string { return cmp.Or(o.literals[foldSegment(i, text)], text) })
		})
	}
	return all[1:]
}

// expand appends the results of rewrite that are not yet in paths.
func expand(paths []string, rewrite func(string) string) []string {
	for _, p := range paths {
		if p = rewrite(p); !slices.Contains(paths, p) {
			paths = append(paths, p)
		}
	}
	return paths
}

func mapSegments(p string, f func(position int, text string) string) string {
	segments := strings.Split(p, "/")
	for i, text := range segments {
		segments[i] = f(i, text)
	}
	return strings.Join(segments, "/")
}

func cutAt(text, separator string) string {
	text, _, _ = strings.Cut(text, separator)
	return text
}

// matchPath matches r as if it had the given escaped path.
func (s *Set) matchPath(r *http.Request, escaped string) *route {
	u := &url.URL{Path: escaped}
	if decoded, err := url.PathUnescape(escaped); err == nil {
		// RawPath counts only if it is fully escaped. Keep the escapes that it already has.
		u = &url.URL{Path: decoded, RawPath: strings.ReplaceAll(u.EscapedPath(), "%25", "%")}
	}
	return cmp.Or(s.match(&http.Request{Method: r.Method, Host: r.Host, URL: u}), &unrouted)
}

// specificity ranks routes that match variants of one path: by literal segments, then by
// wildcards, and an exact path above a subtree. The default route ranks lowest.
func (r *route) specificity() int {
	_, rest, ok := strings.Cut(r.pattern, "/")
	if !ok {
		return -2
	}
	rank := 0
	for text := range strings.SplitSeq(rest, "/") {
		switch {
		case text == "" || strings.HasSuffix(text, "...}"):
			rank--
		case text == "{$}":
		case text[0] == '{':
			rank += 2
		default:
			rank += 4
		}
	}
	return rank
}
