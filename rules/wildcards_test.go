package rules

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// asksFor returns the limit and key of each take for a request, as in "deploys/acme api/acme".
func asksFor(s *Set, r *http.Request) string {
	var all []string
	for _, a := range s.Decide(r, Caller{}).Asks {
		all = append(all, a.Limit.Name+"/"+a.Key)
	}
	return strings.Join(all, " ")
}

const tenantFile = `
limits:
  org: {limit: 100/h, key: path org, overrides: {Big: 200/h}}
  repo: 100/h
  file: 100/h
  own: 100/h
tiers: {free: [org]}
default_tier: free
routes:
  POST /orgs/{org}/deploys: [org]
  GET /orgs/{org}: [tier]
  /teams/{org}/: [org, own]
  /repos/{org}/{repo}: {limits: repo, key: [path org, path repo]}
  /files/{name...}: {limits: file, key: path name}
  /hosts/{Host}: {limits: file, key: path Host}
  default: []
`

func TestPathKeys(t *testing.T) {
	const all = "[case, trailing_slash, extension, parameters]"
	for _, c := range []struct{ ignore, request, want string }{
		{"[]", "POST /orgs/acme/deploys?org=other", "org/acme"},
		{"[]", "GET /orgs/acme", "org/acme"},
		{"[]", "POST /orgs/Big/deploys", "org[Big]/Big"},
		{"[]", "GET /repos/acme/site", `repo/"acme""site"`},
		{"[]", "GET /files/a/b%20c", "file/a/b c"},
		{"[]", "GET /files/", "file/"},
		{"[]", "GET /hosts/A.example:80", "file/A.example:80"},

		// Other spellings count once.
		{"[]", "POST /orgs/%61cme/%64eploys", "org/acme"},
		{"[]", "POST /orgs/other/../acme/deploys", "org/acme"},
		{"[]", "POST /orgs/other/%2e%2E/acme/deploys", "org/acme"},
		{"[]", "POST //orgs//acme/./deploys", "org/acme"},
		{"[]", "POST /orgs%2Facme%2fdeploys", "org/acme"},
		{"[]", "post /orgs/acme/deploys", "org/acme"},
		{"[]", "GET /files/a/./c/../b/", "file/a/b"},
		{"[]", "GET /teams/acme", "org/acme own/192.0.2.1"},

		// A router that does not clean paths finds no tenant here, so there is no budget for "." to share.
		{"[]", "GET /teams/./acme/x", "org/acme own/192.0.2.1"},
		{"[]", "GET /teams//acme/x", "org/acme own/192.0.2.1"},
		{"[]", "GET /teams/%2e/acme/x", "own/192.0.2.1 org/acme"},
		{"[]", "GET /teams/../x", "own/192.0.2.1"},
		// It serves this one for acme, which would otherwise get a new budget for each name that follows.
		{"[]", "GET /teams/acme/../new/x", "org/new own/192.0.2.1 org/acme"},

		// These are other tenants, unless the file says otherwise.
		{"[]", "GET /orgs/ACME", "org/ACME"},
		{"[]", "GET /orgs/acme.io", "org/acme.io"},
		{"[]", "GET /orgs/acme;v=1", "org/acme;v=1"},
		{"[]", "GET /orgs/%2561cme", "org/%61cme"},
		{all, "POST /ORGS/ACME/Deploys/", "org/acme"},
		{all, "POST /orgs/BIG/deploys", "org[Big]/big"},
		{all, "POST /orgs;a/acme;v=1/deploys.json", "org/acme"},
		{all, "POST /orgs/acme.io/deploys.json", "org/acme.io"},
		{all, "GET /orgs/acme.json", "org/acme"},
		{all, "GET /orgs/acme%2Ejson;v=1", "org/acme"},
		{all, "GET /ORGS/acme.io.json/", "org/acme.io"},
		{all, "GET /files/A;v=1/b.json", "file/a/b"},

		// A value cannot pose as an address, a digest or a joined key.
		{"[]", "GET /orgs/192.0.2.1", `org/"192.0.2.1"`},
		{"[]", "GET /orgs/sha256:0", `org/"sha256:0"`},
		{"[]", "GET /orgs/%22a%22%22b%22", `org/"\"a\"\"b\""`},
	} {
		s := parse(t, tenantFile+"path_ignore: "+c.ignore)
		if got := asksFor(s, ask(c.request, "192.0.2.1:1")); got != c.want {
			t.Errorf("%s with path_ignore %s: got %s, want %s", c.request, c.ignore, got, c.want)
		}
	}
}

// Users and organizations can have the same IDs. A user must not get a second budget in every organization.
func TestCallerDoesNotGetATenantsOverride(t *testing.T) {
	s := parse(t, tenantFile+"caller: header X-User")
	if got := asksFor(s, ask("GET /orgs/acme", "192.0.2.1:1", "X-User: Big")); got != "org/acme" {
		t.Errorf("got %s, want org/acme", got)
	}
}

// If the router's pattern is known, only the value that its handler gets is counted.
func TestPathKeyFollowsTheRouter(t *testing.T) {
	s := parse(t, "routes: {'/orgs/{org}': {limits: 1/h name=org, key: path org}}")
	for _, c := range []struct{ pattern, path, want string }{
		{"/orgs/{id}", "/orgs/a%2Fb", "org/a/b"},
		{"/orgs/:id", "/orgs/a/b", "org/a/b"}, // Echo
		{"/orgs/:id?", "/orgs", "org/"},       // Fiber
	} {
		r := ask("GET "+c.path, "192.0.2.1:1")
		r.Pattern = c.pattern
		if got := asksFor(s, r); got != c.want {
			t.Errorf("%s served by %s: got %s, want %s", c.path, c.pattern, got, c.want)
		}
	}
}

// The model is a path built from a tenant's name. However it is spelled, it counts once, under the key that a
// command finds for that name.
func TestEverySpellingCountsForItsTenant(t *testing.T) {
	random := testkit.Rand(t)
	s := parse(t, tenantFile+"path_ignore: [case, trailing_slash, extension, parameters]")
	choose := func(from ...string) string { return from[random.IntN(len(from))] }
	spell := func(segment string) (text string) {
		for _, c := range segment {
			letter := choose(string(c), strings.ToUpper(string(c)))
			text += choose(url.PathEscape(letter), url.PathEscape(letter), fmt.Sprintf("%%%02x", letter[0])+url.PathEscape(letter[1:]))
		}
		return choose("/", "/", "//", "/./", "/%2e/", "/x/../", "/x/%2E%2e/") + text
	}
	for range 2000 {
		name := choose("acme", "a.b", "ärzte", "two words", "10.0.0.1", "100%", "a\nb", `"a"`)
		path := spell("orgs") + spell(name) + choose("", ";v=1") + spell("deploys") + choose("", "/", ".json")
		want := s.Resolve("org", name)[0].Key
		if name[0] == '"' { // an operator's quotes mean the stored key
			want = s.Resolve("org", escapeKey(name))[0].Key
		}
		if got := asksFor(s, ask("POST "+path, "192.0.2.1:1")); got != "org/"+want {
			t.Fatalf("%s: got %q, want one take for %q", path, got, want)
		}
	}
}

func TestPathKeyErrors(t *testing.T) {
	const limit = "limits: {a: {limit: 1/s, key: [address, path org]}}\n"
	const tier = limit + "tiers: {free: 1/s, pro: a}\ndefault_tier: free\n"
	for _, c := range []struct{ file, want string }{
		{"routes: {'/x/{id}': {limits: 1/s, key: path org}}", `route "/x/{id}" has no wildcard {org}, but its key counts by it`},
		{limit + "routes: {'/{org}/x': a, '/{orgs}/y': a}", `route "/{orgs}/y" has no wildcard {org}, but limit "a" counts by it`},
		{limit + "routes: {default: a}", `route "default" has no wildcard {org}, but limit "a" counts by it`},
		{tier + "routes: {/x: tier, default: []}", `route "/x" has no wildcard {org}, but limit "a" of tier "pro" counts by it`},
		{tier + "routes: {default: {cost: 1}}", `route "default" has no wildcard {org}, but limit "a" of tier "pro" counts by it`},
		{tier + "routes: {'/{org}/': tier}", `limit "a" of tier "pro" counts by the wildcard {org}, which requests that match no route lack`},
		{tier, `which requests that match no route lack`},
		{"caller: path org\nroutes: {'/{org}': 1/s}", "path cannot identify a caller"},
		{"limits: {a: {limit: 1/s, key: path}}", "write path org for {org}"},
		{"limits: {a: {limit: 1/s, key: 'path {org}'}}", "write path org for {org}"},
		{"limits: {a: {limit: 1/s, key: path org ignore_case}}", "list case under path_ignore"},
	} {
		if faults := faultsOf(c.file); len(faults) != 1 || !strings.Contains(faults[0].Text, c.want) {
			t.Errorf("%s\ngot %v, want one error with %s", c.file, faults, c.want)
		}
	}
	if faults := faultsOf(tier + "routes: {'/{org}/x': tier, /: []}"); faults != nil {
		t.Errorf("with a route for all other requests: %v", faults)
	}
}

// A request cannot lack a wildcard, and the names in overrides are its values.
func TestPathKeysNeedNoWarning(t *testing.T) {
	s := parse(t, tenantFile+"trusted_proxies: []")
	if len(s.Warnings()) > 0 || len(s.optionalKeys) > 0 {
		t.Errorf("got the warnings %v, and %d keys that requests can lack", s.Warnings(), len(s.optionalKeys))
	}
	if slices.ContainsFunc(s.Inputs(), func(in Input) bool { return in.Header == "Host" }) {
		t.Errorf("the wildcard {Host} is read as a header: %v", s.Inputs())
	}
}
