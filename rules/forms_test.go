package rules

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/keyform"
)

func TestReloadFreesThePreviousSet(t *testing.T) {
	const text = `caller: secret X-Key
limits: {api: {limit: 9/h, overrides: {%s: 20/h}}, %[1]s: 1/h}
tiers: {free: api}
default_tier: free
routes: {/a: {limits: [%[1]s], key: [caller, route]}}`
	node := alone(t, stint.Config{})
	l, _ := live(t, node, fmt.Sprintf(text, "old"))
	set, limits, uses := weak.Make(l.Set()), weak.Make(&l.Set().limits[0]), weak.Make(&l.Set().index.uses[0])

	write(t, l.Path(), fmt.Sprintf(text, "new"))
	if _, err := l.Reload(); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if set.Value() != nil || limits.Value() != nil || uses.Value() != nil {
		t.Error("the node still refers to the previous rules")
	}

	// An operator can still lift a ban under the removed limit.
	if key, _ := inside.Of(node).KeyForms.Uses("old")[0].Form.Best([]string{"k", "/a"}); key != `"`+digest("k")+`""/a"` {
		t.Errorf("the removed limit reads the key as %s", key)
	}
}

// The values that an operator knows of a request must name the budget that the request consumes.
func TestFormsFindTheKeysOfRequests(t *testing.T) {
	const client = "2001:db8::7"
	others := map[string]string{
		"": "", "route": "GET /a", "method": "get", "host": "Example.com:80", "address": client, "network": client,
		"everyone": "", "header K ignore_case": "Acme", "secret K": "Acme",
	}
	for _, c := range []struct{ sources, own, typed string }{
		{"address", "", client},
		{"secret Absent", "", client},
		{"header K", "", "Acme"},
		{"header K ignore_case", "", "ACME"},
		{"secret K", "", "Acme"},
		{"secret K", "", digest("Acme")},
		{"address", "Acme", "Acme"},
		{"header Absent", "Acme", "Acme"},
		{"secret K", "Acme", `"Acme"`},
		{"secret Absent, header K", "", `"Acme"`},
	} {
		for other, value := range others {
			s := parse(t, fmt.Sprintf("caller: [%s]\nlimits: {a: {limit: 1/h, overrides: {Acme: 2/h}}}\nroutes: {GET /a: {limits: a, key: [caller, %s]}}", c.sources, other))
			want := s.Decide(ask("GET /a", "["+client+"]:1", "K: Acme"), Caller{Key: c.own}).Asks[0]
			text := c.typed
			if other != "" {
				text = keyform.JoinValues([]string{c.typed, value})
			}
			got := s.index.readers[0].form().Read(text)
			if !slices.ContainsFunc(got, func(r keyform.Reading) bool { return r.Fit >= 0 && r.Key == want.Key && r.Limit == want.Limit.Name }) {
				t.Errorf("%+v beside %q: no reading is %s under %s", c, other, want.Key, want.Limit.Name)
			}
		}
	}
}
