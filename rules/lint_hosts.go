package rules

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	routing "github.com/stint-go/stint/internal/route"
)

// maxHidden is how many hidden routes one warning names.
const maxHidden = 5

// An overlap is the set of requests that a host's route has in common with a route for every host.
type overlap struct {
	general      *route
	method, path string
}

// hosts warns of each host's route that takes requests from a route for every host, although it is not
// a special case of that route.
func (l *linter) hosts() {
	var general []overlap
	entries := l.fields(l.top["routes"])
	for _, e := range entries {
		if method, host, path := routing.Split(e.name); host == "" {
			general = append(general, overlap{l.set.routes[e.name], method, path})
		}
	}

	known := map[[2]string][]overlap{} // many hosts have the same routes
	for _, e := range entries {
		method, host, path := routing.Split(e.name)
		if host == "" || e.name == defaultRoute || patternAdvice(e.name) != "" {
			continue
		}
		shape := [2]string{method, path}
		if _, ok := known[shape]; !ok {
			known[shape] = l.overlaps(method, path, general)
		}

		var hidden []string
		example := ""
		for _, o := range known[shape] {
			if l.winner(host, o) != e.name || l.set.routes[e.name].includes(o.general) {
				continue
			}
			if len(hidden) == maxHidden {
				hidden = append(hidden, "others")
				break
			}
			hidden = append(hidden, o.general.pattern)
			example = cmp.Or(example, strings.TrimSpace(o.method+" "+host+o.path))
		}

		if len(hidden) > 0 {
			l.fault(e.at, e.field, "hides %s on this host, because a route with a host always wins: repeat each with the host, such as %s",
				strings.Join(hidden, ", "), example)
		}
	}
}

// overlaps returns the requests that a host's route may take from routes of which it is no special case.
func (l *linter) overlaps(method, path string, general []overlap) (all []overlap) {
	covers := func(a, b string) bool { return a == "" || a == b || a == http.MethodGet && b == http.MethodHead }
	for _, g := range general {
		o := overlap{general: g.general, method: method}
		if !covers(g.method, method) {
			if o.method = g.method; !covers(method, g.method) {
				continue
			}
		}
		o.path = commonPath(path, g.path)
		if o.path != "" && (o.method != method || o.path != path) && l.winner("", o) == g.general.pattern {
			all = append(all, o)
		}
	}
	return all
}

// commonPath returns the pattern for the paths that both a and b match, or "". It is a if b matches all of a's.
func commonPath(a, b string) string {
	common := ""
	for a != "" && b != "" {
		if routing.MatchesAll(b) {
			return common + a
		}
		if routing.MatchesAll(a) {
			return common + b
		}
		var x, y string
		x, a = routing.CutSegment(a)
		y, b = routing.CutSegment(b)
		switch {
		case x == y || routing.IsWildcard(y) && x != "{$}":
		case routing.IsWildcard(x) && y != "{$}":
			x = y
		default:
			return ""
		}
		common += "/" + x
	}
	if a != b {
		return ""
	}
	return common
}

var wildcards = regexp.MustCompile(`\{[^}]*\}`)

// winner returns the pattern that applies to a typical request in o.
func (l *linter) winner(host string, o overlap) string {
	path, exact := strings.CutSuffix(o.path, "{$}")
	if !exact && (strings.HasSuffix(path, "/") || strings.HasSuffix(path, "...}")) {
		path += "~/~/~/~"
	}
	u, err := url.ParseRequestURI(wildcards.ReplaceAllString(path, "~"))
	if err != nil {
		return ""
	}
	return l.set.router.Match(routing.Request{Method: cmp.Or(o.method, "OTHER"), Host: host, URL: u}, nil)[0]
}

// includes reports whether r enforces what other does: its limits, or its exemption from all.
func (r *route) includes(other *route) bool {
	lacks := func(i int) bool { return !slices.Contains(r.limits, i) }
	if len(other.limits) == 0 {
		return len(r.limits) == 0
	}
	return !slices.ContainsFunc(other.limits, lacks) && slices.Equal(r.key, other.key) && r.cost >= other.cost && (other.dry || !r.dry)
}
