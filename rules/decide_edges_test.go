package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/keyform"
)

func TestInputs(t *testing.T) {
	s := parse(t, `
caller: [user, secret X-Token, header X-Api-Key, address]
trusted_proxies: 10.0.0.1
tier_header: x-tier
skip_preflight: true
routes: {GET /a: {limits: 1/s, key: host}, /b: [], GET a.example/: [], default: {limits: 1/s, key: header X-Shop}}`)
	want := []Input{
		{"caller", "Authorization", true, false}, {"caller", "X-Token", false, false}, {"caller", "X-Api-Key", false, true},
		{Rule: "trusted_proxies", Header: "X-Forwarded-For"}, {Rule: "tier_header", Header: "X-Tier"},
		{Rule: "skip_preflight", Header: "Origin"}, {Rule: "skip_preflight", Header: "Access-Control-Request-Method"},
		{Rule: "route GET /a", Header: "Host"}, {Rule: "route GET a.example/", Header: "Host"}, {Rule: "route default", Header: "X-Shop"},
	}
	if got := s.Inputs(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := parse(t, "routes: {/: 1/s}").Inputs(); got != nil {
		t.Errorf("a file that reads no header: got %v", got)
	}
}

func TestOnlyPreflightsAreSkipped(t *testing.T) {
	const origin, method = "Origin: https://a.example", "Access-Control-Request-Method: PUT"
	for _, c := range []struct {
		skip    bool
		line    string
		headers []string
		want    bool
	}{
		{true, "OPTIONS /", []string{origin, method}, true}, {false, "OPTIONS /", []string{origin, method}, false},
		{true, "GET /", []string{origin, method}, false}, {true, "OPTIONS /", []string{origin}, false}, {true, "OPTIONS /", []string{method}, false},
	} {
		v := parse(t, fmt.Sprintf("skip_preflight: %t\nroutes: {/: 1/s}", c.skip)).Decide(ask(c.line, "192.0.2.1:1", c.headers...), Caller{})
		if v.Preflight != c.want || (v.Outcome == Allowed) != c.want {
			t.Errorf("%+v: got %+v", c, v)
		}
	}
}

func TestBudgetOfTwoRoutesIsConsumedOnce(t *testing.T) {
	for _, c := range [][3]string{
		{"cost: 2", "cost: 3", "a/ann*3"}, {"cost: 3", "cost: 2", "a/ann*3"},
		{"cost: 3, dry_run: true", "cost: 2", "a/ann*2"}, {"cost: 2", "cost: 3, dry_run: true", "a/ann*2"},
		{"cost: 1", "key: everyone", "a/ann a/"},
	} {
		s := parse(t, fmt.Sprintf("limits: {a: 9/s}\npath_ignore: parameters\nroutes: {/: {limits: a, %s}, /x: {limits: a, %s}}", c[0], c[1]))
		v := s.Decide(ask("GET /x;v=1", "192.0.2.1:1"), Caller{Key: "ann"})
		if got := summary(v); !strings.HasSuffix(got, "route=/ "+c[2]) || !slices.Equal(v.OtherRoutes, []string{"/x"}) {
			t.Errorf("%q: got %s and the other routes %v", c, got, v.OtherRoutes)
		}
	}
}

func TestLongestNetworkWinsInAnyOrder(t *testing.T) {
	s := parse(t, `{allow: [10.1.0.0/16, "2001:db8::/32", 10.1.1.1], block: [10.0.0.0/8, 10.1.1.0/24, "2001:db8::/48", "2001::/16"]}`)
	for from, want := range map[string]Outcome{
		"10.2.0.1:1": Blocked, "10.1.0.1:1": Allowed, "10.1.1.2:1": Blocked, "10.1.1.1:1": Allowed, "192.0.2.1:1": Limited, "@": Limited,
		"[2001:db8::1]:1": Blocked, "[2001:db8:1::1]:1": Allowed, "[2001:1::1]:1": Blocked,
	} {
		if got := s.Decide(ask("GET /", from), Caller{}).Outcome; got != want {
			t.Errorf("%s: got %v, want %v", from, got, want)
		}
	}
}

func keyedBy(caller, key string) string {
	return fmt.Sprintf("caller: %s\nlimits: {a: {limit: 1/s, overrides: {ann: 2/s name=own}}}\nroutes: {/: {limits: a, key: %s}, /b: {limits: a, key: %[2]s}}", caller, key)
}

func TestResolveReadsEachKindOfKey(t *testing.T) {
	for _, c := range [][4]string{
		{"address", "caller", "2001:db8::1", "a 2001:db8::/64"},
		{"address", "caller", "2001:db8::/64", "a 2001:db8::/64"},
		{"address", "caller", "10.0.0.0/8", "a 10.0.0.0/8 (the key covers)"},
		{"address", "everyone", "bob", "a bob (routes count everyone)"},
		{"address", "everyone", "", "a "},
		{"address", "[user, route]", "bob", "a bob (routes key this)"},
		{"address", "[user, route]", `"bob""/"`, `a "bob""/"`},
		{"address", "user", "192.0.2.1", `a "192.0.2.1"`},
		{"address", "user", "10.0.0.0/8", `a "10.0.0.0/8"`},
		{"address", "secret K", "192.0.2.1", "a " + digest("192.0.2.1") + " secret"},
		{"user", "caller", "192.0.2.1", `a 192.0.2.1, a "192.0.2.1"`},
		{"user", "caller", `"bob"`, `a "bob"`},
		{"user", "caller", `"`, `a "\""`},
		{"user", "caller", `"bob`, `a "\"bob"`},
		{"user", "caller", `bob"`, `a bob"`},
		{"user", "caller", "sha256:0", `a "sha256:0"`},
		{"[address, user]", "caller", "192.0.2.1", "a 192.0.2.1"},
		{"[user, header U]", "caller", "ann", "own ann"},
		{"secret K", "caller", "192.0.2.1", "a 192.0.2.1"},
		{"secret K", "caller", `"ann"`, "own ann"},
		{"secret K", "caller", digest("ann"), "own " + digest("ann")},
		{"[secret K, user]", "caller", "ann", "own " + digest("ann") + " secret, own ann"},
		{"[secret K, user]", "caller", `"ann"`, "own ann"},
	} {
		var got []string
		for _, target := range parse(t, keyedBy(c[0], c[1])).Resolve("a", c[2]) {
			text := target.Limit.Name + " " + target.Key
			if target.Secret {
				text += " secret"
			}
			if target.Unmatched != "" {
				text += " (" + strings.Join(strings.Fields(target.Unmatched)[:3], " ") + ")"
			}
			got = append(got, text)
		}
		if strings.Join(got, ", ") != c[3] {
			t.Errorf("%q: got %q", c, got)
		}
	}
}

// An operator names a key by the values that a client sends, or by the parts of the stored key.
func TestDeclaredFormsFindTheKeyOfARequest(t *testing.T) {
	for _, c := range []struct {
		caller, key string
		values      []string
	}{
		{"address", "caller", []string{"2001:db8::1"}},
		{"secret K", "caller", []string{"ann"}},
		{"address", "[address, method]", []string{"2001:db8::1", "get"}},
		{"address", "[address, route]", []string{"2001:db8::/64", "/"}},
		{"address", "[secret K, everyone]", []string{"ann", ""}},
		{"address", "[secret K, host]", []string{digest("ann"), "EXAMPLE.com:80"}},
		{"address", "[header Ip, method]", []string{"192.0.2.1", "GET"}},
		{"address", "[header Ip, method]", []string{`"192.0.2.1"`, "GET"}},
		{"secret K", "[caller, method]", []string{"ann", "GET"}},
		{"secret K", "[caller, method]", []string{digest("ann"), "GET"}},
	} {
		node := alone(t, stint.Config{})
		l, _ := live(t, node, keyedBy(c.caller, c.key))
		want := l.Decide(ask("GET /", "[2001:db8::1]:1", "K: ann", "Ip: 192.0.2.1"), Caller{}).Asks[0]
		form := inside.Of(node).KeyForms.Uses("a")[0].Form
		if got, ok := form.Best(c.values); !ok || got != want.Key {
			t.Errorf("%v: got %s, %t, want %s", c, got, ok, want.Key)
		}
		isWanted := func(r keyform.Reading) bool { return r.Key == want.Key && r.Limit == want.Limit.Name }
		if all := form.Read(keyform.JoinValues(c.values)); c.caller != "address" && !slices.ContainsFunc(all, isWanted) {
			t.Errorf("%v: got %+v, want the limit %s", c, all, want.Limit.Name)
		}
	}
}

func TestRunTimeOverrideBesideTheFiles(t *testing.T) {
	for _, c := range []struct{ base, own, rate, counting string }{
		{"9/h", "20/h", "30/h", "own"}, {"9/h", "unlimited", "30/h", "a"}, {"9/h", "blocked", "30/h", "a"},
		{"9/month calendar=month", "20/month calendar=month", "30/month calendar=month", "own"},
		{"9/day calendar=day zone=Asia/Tokyo", "20/day calendar=day", "30/day calendar=day", "own"},
	} {
		node := alone(t, stint.Config{})
		l, _ := live(t, node, fmt.Sprintf("limits: {a: {limit: %s, overrides: {ann: %s name=own}}}", c.base, c.own))
		target := l.Set().Resolve("a", "ann")[0]
		rate, err := stint.ParseLimit(c.rate)
		if err != nil {
			t.Fatal(err)
		}
		if err := target.SetOverride(t.Context(), node, rate, time.Time{}); err != nil {
			t.Fatal(err)
		}
		counting := target.Counting(node)
		applied, _ := node.Override("ann", counting)
		onBase, _ := node.Override("ann", target.Base)
		inTokyo := func(l stint.Limit) bool { return l.Zone == "Asia/Tokyo" }
		if counting.Name != c.counting || applied.Events != 30 || onBase.Events != 30 || inTokyo(applied) != inTokyo(onBase) {
			t.Errorf("%v: %s counts at %v, and the base has %v", c, counting.Name, applied, onBase)
		}
		if err := target.RemoveOverride(t.Context(), node); err != nil || target.Counting(node) != target.Limit || target.Counting(nil) != target.Limit {
			t.Errorf("%v: after its removal, got %v, %v", c, target.Counting(node), err)
		}
	}
}

func TestWatchRefusesADirectory(t *testing.T) {
	l := &Live{path: t.TempDir()}
	if err := l.Watch(t.Context()); err == nil || !strings.HasSuffix(err.Error(), "not a regular file") {
		t.Errorf("got %v", err)
	}
}

// Every request has an address, so the alternatives after it never apply.
func TestAddressEndsTheCallersAlternatives(t *testing.T) {
	s := parse(t, "caller: [address, header X-Tenant]\nroutes: {/: 1/s}")
	with, without := s.Decide(ask("GET /", "192.0.2.1:1", "X-Tenant: acme"), Caller{}), s.Decide(ask("GET /", "192.0.2.1:1"), Caller{})
	if got, want := with.Asks[0].Key, without.Asks[0].Key; got != want {
		t.Errorf("got the key %q, want %q", got, want)
	}
}
