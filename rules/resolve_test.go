package rules

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

func TestBanOnNodeCoversOverride(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	s := parse(t, "caller: secret X-Key\nlimits: {api: {limit: 9/h, overrides: {acme: unlimited}}}\nroutes: {/: api}")
	target := s.Resolve("api", "acme")[0]
	if err := node.Ban(t.Context(), target.Key, target.Base, time.Hour); err != nil {
		t.Fatal(err)
	}
	limited, err := Middleware(node, s, nil, httplimit.Options{Body: httplimit.BodyJSON})
	if err != nil {
		t.Fatal(err)
	}
	for accept, want := range map[string]string{"text/plain": "is banned", "*/*": `"banned":true`} {
		w := httptest.NewRecorder()
		limited(http.NotFoundHandler()).ServeHTTP(w, ask("GET /", "192.0.2.1:5", "X-Key: acme", "Accept: "+accept))
		if w.Code != 429 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", accept, w.Code, w.Body)
		}
	}
}

func TestIgnoreCaseInNamedCallers(t *testing.T) {
	s := parse(t, `caller: [header X-Key, header X-User ignore_case]
tiers: {free: 1/s, pro: 9/s}
default_tier: free
callers: {Ann: pro}
allow: [eve, Bob]
block: Eve`)
	for header, want := range map[string]string{
		"X-User: ANN":  "limited caller=ann tier=pro",
		"X-User: bob":  "allowed",
		"X-User: eve":  "blocked",
		"X-Key: ANN":   "limited caller=ANN tier=free",
		"X-Key: bob":   "limited",
		`X-Key: "~bob`: "limited",
	} {
		if got := summary(s.Decide(ask("GET /", "192.0.2.1:5", header), Caller{})); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", header, got, want)
		}
	}
}

func TestPathIgnoreAddsOnlyMoreSpecificRoutes(t *testing.T) {
	s := parse(t, `path_ignore: [case, trailing_slash, extension]
routes: {/robots.txt: [], /api/: 9/s, /api/spec.json: [], '/docs/{$}': [], default: 1/s}`)
	for _, path := range []string{"/robots.txt", "/api/spec.json", "/docs/"} {
		if v := s.Decide(ask("GET "+path, "192.0.2.1:5"), Caller{}); len(v.Asks) > 0 {
			t.Errorf("%s: %s", path, summary(v))
		}
	}
}

func TestInvalidSpellingOptions(t *testing.T) {
	for file, want := range map[string]string{
		"routes: {/a: 1/s}\npath_ignore: trailing-slash":        "trailing_slash",
		"routes: {/api/a: 1/s, /API/b: 1/s}\npath_ignore: case": "use one spelling",
		"routes: {/a: {limits: 1/s, key: caller ignore_case}}":  "cannot follow caller",
	} {
		if _, err := Parse("rules.yaml", []byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", file, err, want)
		}
	}
}

func TestFailedOverrideChangesNothing(t *testing.T) {
	for capacity := 1; capacity <= 4; capacity++ {
		node, err := stint.Open(stint.Config{MaxOverrides: capacity})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(t.Context())
		target := parse(t, "caller: header X-User\nlimits: {api: {limit: 9/h, overrides: {acme: 20/h}}}").Resolve("api", "acme")[0]
		want := int64(20)
		if target.SetOverride(t.Context(), node, stint.PerHour(30), time.Time{}) == nil {
			want = 30
		}
		if target.SetTemporaryOverride(t.Context(), node, stint.PerHour(40), time.Now().Add(time.Hour)) == nil {
			want = 40
		}
		if got := node.Limiter(target.Counting(node)).LimitFor(target.Key).Events; got != want {
			t.Errorf("MaxOverrides %d: the rate is %d, want %d", capacity, got, want)
		}
	}
}

func TestResolveUnderAddressAndNetwork(t *testing.T) {
	set, err := Parse("rules.yaml", []byte(`limits: {both: 1/h, wide: {limit: 1/h, overrides: {192.0.2.7: 9/h}}}
routes: {/a: both, /b: {limits: [both, wide], key: network}}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		limit, name, key string
		events           int64
	}{
		{"both", "192.0.2.1", "192.0.2.1", 1},
		{"both", "192.0.2.0/24", "192.0.2.0/24", 1},
		{"wide", "192.0.2.1", "192.0.2.0/24", 1},
		{"wide", "192.0.2.7", "192.0.2.0/24", 9},
	} {
		got := set.Resolve(c.limit, c.name)
		if len(got) != 1 || got[0].Key != c.key || got[0].Limit.Events != c.events || got[0].Unmatched != "" {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
