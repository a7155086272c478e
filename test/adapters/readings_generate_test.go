package adapters

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
)

// An endpoint is a route of a generated service.
type endpoint struct {
	method, host, path string // as in a ServeMux pattern
	mount              bool   // a subtree is mounted, rather than routed with *
	limits             string // in the rules file; empty if the file omits the route
}

func (e endpoint) pattern() string { return strings.TrimSpace(e.method + " " + e.host + e.path) }

func (e endpoint) isLimited() bool { return e.limits != "" && e.limits != "[]" }

var wildcardSegment = regexp.MustCompile(`\{(\w+)\}`)

// spell returns e's path in a framework's syntax.
func (e endpoint) spell(wildcard, subtree string) string {
	p := wildcardSegment.ReplaceAllString(e.path, wildcard)
	if strings.HasSuffix(p, "/") {
		return p + subtree
	}
	return strings.TrimSuffix(p, "{$}")
}

// visit returns an ordinary request for e, with value in each wildcard.
func (e endpoint) visit(value string) visit {
	return visit{method: cmp.Or(e.method, "PUT"), host: cmp.Or(e.host, "other.example"), target: e.spell(value, value)}
}

// covers reports whether a ServeMux would give v to e, or redirect it there.
func (e endpoint) covers(v visit) bool {
	mux := http.NewServeMux()
	mux.Handle(e.pattern(), http.NotFoundHandler())
	_, pattern := mux.Handler(v.request())
	return pattern != ""
}

// A visit is a request without a body.
type visit struct {
	method, host, target string
	isAbsolute           bool // the request line has the scheme and the host too
}

func (v visit) request() *http.Request {
	if v.isAbsolute {
		v.target = "http://" + v.host + v.target
	}
	r := httptest.NewRequest(v.method, v.target, nil)
	r.Host = v.host
	return r
}

func pick[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

// succeeds reports whether f returns, which a router does not if its routes conflict.
func succeeds(f func()) (ok bool) {
	defer func() { ok = recover() == nil }()
	f()
	return
}

// randomEndpoints returns routes that one ServeMux accepts, the most specific first.
func randomEndpoints(random *rand.Rand, hosts bool) (all []endpoint) {
	mux := http.NewServeMux()
	for n := 2 + random.IntN(4); len(all) < n; {
		e := endpoint{method: pick(random, "", "", "GET", "POST"), limits: pick(random, "", "[]", fmt.Sprint("l", len(all)))}
		for i := range pick(random, 0, 1, 1, 1, 2, 2, 3) {
			e.path += "/" + pick(random, "a", "a", "b", "c.d", fmt.Sprintf("{w%d}", i))
		}
		if end := pick(random, "", "", "", "/", "/", "/{$}"); end != "" || e.path == "" {
			e.path += cmp.Or(end, "/")
		}
		e.mount = random.IntN(2) == 0 && e.method == "" && strings.HasSuffix(e.path, "/")
		if random.IntN(4) == 0 && hosts {
			e.host, e.limits = "a.example", cmp.Or(e.limits, "[]")
		}
		if succeeds(func() { mux.Handle(e.pattern(), http.NotFoundHandler()) }) {
			all = append(all, e)
		}
	}
	rank := func(e endpoint) string { return e.spell("|", "~") + " " + cmp.Or(e.method, "~") }
	slices.SortFunc(all, func(a, b endpoint) int { return strings.Compare(rank(a), rank(b)) })
	return all
}

// oddVisit returns a request for one of all, spelled in an unusual way.
func oddVisit(random *rand.Rand, all []endpoint) visit {
	v := pick(random, all...).visit(pick(random, "7", "7", "a", "b"))
	v.method = pick(random, v.method, v.method, v.method, "GET", "HEAD", "POST")
	v.host = pick(random, v.host, v.host, v.host+":80", v.host+".", strings.ToUpper(v.host))
	for range random.IntN(4) {
		parts := strings.Split(v.target, "/")
		i := 1 + random.IntN(len(parts)-1)
		s, dots := parts[i], pick(random, "..", "..", "%2e%2e", ".%2E")
		escaped := s
		if s != "" && s[0] != '%' {
			escaped = fmt.Sprintf("%%%x%s", s[0], s[1:])
		}
		parts[i] = pick(random, "/"+s, "./"+s, "%2e/"+s, s+"/", s+"/.", s+"%2F", "%2f"+s, s+";x", s+`\`, s+"#", s+".json", strings.ToUpper(s), escaped, escaped,
			dots+";/"+s, "7/"+dots+"/"+s, s+"/"+dots, s+"%2F"+dots, s+strings.Repeat("/"+dots, i)+pick(random, all...).visit("7").target)
		v.target = strings.Join(parts, "/")
		if random.IntN(8) == 0 {
			v.target = "/" + strings.Replace(v.target[1:], "/", "%2F", 1)
		}
	}
	if random.IntN(8) == 0 {
		v.target += pick(random, "?", "?/../..", "?a=http://a.example") + pick(random, all...).visit("7").target
	}
	v.isAbsolute = random.IntN(8) == 0
	return v
}
