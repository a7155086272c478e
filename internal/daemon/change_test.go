package daemon

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/stinttest"
)

func TestWarningAfterAResetIsAboutItsKey(t *testing.T) {
	path, node := filepath.Join(t.TempDir(), "rules.yaml"), stinttest.Node(t)
	writeRules(t, path, trustProxy+`caller: header X-User
block: [evil]
limits: {api: 5/day, search: 5/day, deploys: {limit: 5/day, key: path org}, net: {limit: 5/day, key: network}}
routes: {default: [api, net], /search: [api, search], "/orgs/{org}": deploys}`)
	d := New(node, slog.New(slog.DiscardHandler))
	if live, err := rules.Open(node, path, nil); err != nil || d.UseRules(live) != nil {
		t.Fatal(err)
	}
	for _, ban := range []string{`"limit": "search", "key": "acme"`, `"limit": "net", "key": "192.0.2.9"`} {
		call(t, d.Handler(), "POST", "/v1/ban", `{`+ban+`, "for": 3600}`)
	}
	for target, want := range map[string]string{
		`"limit": "api", "key": "acme"`:      `Banned on /search: this caller has a ban under the limit "search"`,
		`"limit": "api", "key": "evil"`:      "Blocked: this caller is on the block list",
		`"limit": "net", "key": "192.0.2.9"`: `this network has a ban under the limit "net"`,
		`"limit": "deploys", "key": "acme"`:  "", // an organization is not the caller of that name
		`"limit": "deploys", "key": "evil"`:  "",
	} {
		_, result := call(t, d.Handler(), "POST", "/v1/reset", "{"+target+"}")
		warning, _ := result["warning"].(string)
		saysDenied := strings.Contains(warning, "Banned") || strings.Contains(warning, "Blocked")
		if !strings.Contains(warning, want) || saysDenied != (want != "") {
			t.Errorf("%s: got %v, want the warning %q", target, result, want)
		}
	}
}
