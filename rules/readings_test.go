package rules

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// asked returns the names of a verdict's limits in alphabetical order.
func asked(v Verdict) string {
	var names []string
	for _, a := range v.Asks {
		names = append(names, a.Limit.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func TestMethodOverrideOnlyAddsLimits(t *testing.T) {
	s := parse(t, `limits: {del: 1/s, get: 1/s, rest: 1/s, own: 1/s, each: {limit: 1/s, key: method}, org: {limit: 1/s, key: path org}}
skip_preflight: true
routes: {DELETE /a: del, GET /a: get, PUT /a: [], SYNC /a: own, POST /hook: [], /m: each, 'DELETE /o/{org}': org, default: rest}`)
	const h = "X-Http-Method-Override: "
	for _, c := range []struct {
		line    string
		headers []string
		want    string
	}{
		{"POST /a", nil, "rest"},
		{"POST /a", []string{h + "DELETE"}, "del rest"},
		{"POST /a", []string{h + "delete"}, "del rest"},
		{"POST /a", []string{h + "x, DELETE", h + "HEAD"}, "del get rest"},
		{"POST /a", []string{h + "SYNC"}, "own rest"},
		{"POST /a", []string{h + "PUT"}, "rest"},
		{"DELETE /a", []string{h + "PUT"}, "del"},
		{"DELETE /a", []string{h + "DELETE"}, "del"},
		{"POST /hook", nil, ""},
		{"POST /hook", []string{h + "DELETE"}, "rest"},
		{"POST /m", []string{h + "DELETE"}, "each each"},
		{"POST /o/acme", []string{h + "DELETE"}, "org rest"},
		{"OPTIONS /a", []string{"Origin: https://a.example", "Access-Control-Request-Method: PUT", h + "DELETE"}, "del rest"},
	} {
		v := s.Decide(ask(c.line, "192.0.2.1:1", c.headers...), Caller{})
		if got := asked(v); got != c.want || slices.Contains(v.OtherRoutes, v.Route) {
			t.Errorf("%s %q: limits %q, want %q; routes %q and %q", c.line, c.headers, got, c.want, v.Route, v.OtherRoutes)
		}
	}

	r := httptest.NewRequest("POST", "/v1/a", nil)
	r.URL.Path = "/a" // as inside http.StripPrefix
	r.Header = http.Header{"X-Http-Method-Override": {"DELETE"}}
	if got := asked(parse(t, "limits: {del: 1/s}\nroutes: {DELETE /v1/a: del}").Decide(r, Caller{})); got != "del" {
		t.Errorf("with a prefix: limits %q, want del", got)
	}
}

func TestPreflightWithoutKeyCountsByAddress(t *testing.T) {
	for key, moves := range map[string]bool{
		"header X-Key": true, "secret X-Key": true, "user": true, "[header X-Key, route]": true,
		"[header X-Key, address]": false, "caller": false, "everyone": false, "route": false, "header Origin": false,
	} {
		for _, file := range []string{"routes: {/: {limits: 1/s, key: %s}}", "limits: {a: {limit: 1/s, key: %s}}\nroutes: {/: a}"} {
			s := parse(t, fmt.Sprintf(file, key))
			keyOf := func(method, from string) string {
				r := ask(method+" /", from, "Origin: https://a.example", "Access-Control-Request-Method: PUT")
				return s.Decide(r, Caller{}).Asks[0].Key
			}
			plain, one, other := keyOf("GET", "192.0.2.1:1"), keyOf("OPTIONS", "192.0.2.1:1"), keyOf("OPTIONS", "192.0.2.2:1")
			if (one != plain) != moves || moves && one == other {
				t.Errorf("key %s: a GET has %q, and two clients' preflights have %q and %q", key, plain, one, other)
			}
		}
	}
}
