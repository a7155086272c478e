package daemon

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestForwardAuthReadsCaseAndFinalSlash(t *testing.T) {
	const file = `limits: {login: 99/s, api: 99/s, one: 99/s, two: 99/s, rest: 99/s}
routes: {POST /login: login, /health: [], /api/: api, /api/ping: [], /API/signIn: one, /both: one, /both/: two, /café: one, default: rest}
`
	policy := regexp.MustCompile(`"(\w+)";q=`)
	for _, ignore := range []string{"", "path_ignore: [trailing_slash, extension]"} {
		h, _ := ruled(t, trustProxy+file+ignore)
		cases := map[string]string{
			"/login": "login", "/LOGIN": "login rest", "/login/": "login rest", "/Login//": "login rest", "/%4Cogin/": "login rest",
			"/logins": "rest", "/login/a": "rest", "/CAF%C3%89": "one rest",
			"/health": "", "/HEALTH": "rest", "/health/": "rest",
			"/api/ping": "", "/api/PING": "api", "/api/ping/": "api", "/Api/x": "api rest", "/api/signin": "api one",
			"/both": "one", "/both/": "two", "/BOTH/": "rest two",
		}
		if ignore != "" {
			cases["/LOGIN.json"] = "login rest"
			cases["/both/"] = "one two"
			delete(cases, "/BOTH/")
		}
		for path, want := range cases {
			resp := question(h, "/v1/auth", "192.0.2.1:5", "X-Forwarded-Method: POST", "X-Forwarded-Uri: "+path)
			var names []string
			for _, m := range policy.FindAllStringSubmatch(resp.Header.Get("RateLimit-Policy"), -1) {
				names = append(names, m[1])
			}
			slices.Sort(names)
			if got := strings.Join(names, " "); got != want || resp.StatusCode != 200 {
				t.Errorf("%s %s: status %d under %q, want %q", ignore, path, resp.StatusCode, got, want)
			}
		}
	}
}

func TestForwardAuthKeepsTheCaseOfKeys(t *testing.T) {
	h, _ := ruled(t, trustProxy+"routes: {'/orgs/{org}': {limits: 1/day, key: path org}}")
	for _, c := range []struct {
		path string
		want int
	}{{"/orgs/Acme", 200}, {"/ORGS/Acme/", 429}, {"/orgs/acme", 200}, {"/orgs/a/../b", 200}} {
		if status, _ := forward(h, "GET "+c.path); status != c.want {
			t.Errorf("%s: status %d, want %d", c.path, status, c.want)
		}
	}
}

func TestForwardAuthReadsMethodOverride(t *testing.T) {
	h, _ := ruled(t, trustProxy+"routes: {DELETE /a: 1/day}")
	for _, want := range []int{200, 429} {
		if status, _ := forward(h, "POST /a", "X-HTTP-Method-Override: DELETE"); status != want {
			t.Errorf("status %d, want %d", status, want)
		}
	}
	if status, _ := forward(h, "POST /a"); status != 200 {
		t.Errorf("a plain POST: status %d", status)
	}
}

func TestForwardAuthCountsPreflightsByClient(t *testing.T) {
	h, _ := ruled(t, trustProxy+"routes: {/: {limits: 1/day, key: header X-Key}}")
	for _, want := range []int{200, 429} {
		for client := range 10 {
			from := fmt.Sprint("X-Forwarded-For: 203.0.113.", client)
			if status, _ := forward(h, "OPTIONS /", from, "Origin: https://a.example", "Access-Control-Request-Method: PUT"); status != want {
				t.Errorf("client %d: status %d, want %d", client, status, want)
			}
		}
	}
	if status, _ := forward(h, "GET /"); status != 200 {
		t.Errorf("a request without the key: status %d", status)
	}
}
