package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/rules"
)

func TestAuditHidesCredentialsBeforeAnyRequest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules.yaml")
	err := os.WriteFile(path, []byte(trustProxy+`caller: header X-Api-Key
limits: {api: {limit: 9/h, overrides: {hunter3: 20/h}}, tiered: 9/h, token: 9/h, pair: 9/h, plain: 9/h}
tiers: {free: [tiered]}
default_tier: free
routes:
  default: api
  /token: {limits: token, key: header X-Token}
  /pair: {limits: pair, key: [caller, method]}
  /plain: {limits: plain, key: header X-Customer}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	live, err := rules.Open(node, path, nil)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	d := New(node, slog.New(slog.NewTextHandler(&log, nil)))
	if err := d.UseRules(live); err != nil {
		t.Fatal(err)
	}
	for target, want := range map[string]string{
		`"limit":"api","key":"hunter2"`:             "key=sha256:",
		`"limit":"api","key":"hunter3"`:             "key=sha256:",
		`"limit":"tiered","key":"hunter2"`:          "key=sha256:",
		`"limit":"token","key":"hunter2"`:           "key=sha256:",
		`"limit":"pair","key":"\"hunter2\"\"GET\""`: "key=sha256:",
		`"limit":"api","key":"203.0.113.1"`:         "key=203.0.113.1",
		`"limit":"plain","key":"acme"`:              "key=acme",
	} {
		log.Reset()
		expectPost(t, d.Handler(), "ban", "{"+target+`,"for":60}`, "status:200")
		if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("%s: got %s, want %s", target, got, want)
		}
	}
}
