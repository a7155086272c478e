package statuspage_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/internal/text/redact"
	"github.com/stint-go/stint/rules"
)

func TestDigestFromTopRevealsNoAPIKey(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	node, err := stint.Open(stint.Config{})
	must(err)
	defer node.Close(t.Context())
	file := filepath.Join(t.TempDir(), "rules.yaml")
	must(os.WriteFile(file, []byte("limits: {api: 1/h}\nroutes: {default: {limits: api, key: [secret X-Api-Key, route]}}"), 0o600))
	live, err := rules.Open(node, file, nil)
	must(err)
	var output bytes.Buffer // the log and the responses
	d := daemon.New(node, slog.New(slog.NewTextHandler(&output, nil)))
	must(d.UseRules(live))

	take, target := `{"limit":"api","key":"`+apiKey+`"}`, `{"limit":"api","key":"`+redact.Key(apiKey)+`"`
	for _, step := range []struct {
		status             int
		method, path, body string
	}{
		{200, "POST", "take", take},
		{429, "POST", "take", take},
		{200, "GET", "lookup?key=" + redact.Key(apiKey), ""},
		{200, "POST", "reset", target + "}"},
		{200, "POST", "ban", target + `,"for":60}`},
		{200, "GET", "bans?hide_keys=true", ""},
		{429, "POST", "take", take},
		{200, "POST", "unban", target + "}"},
		{200, "POST", "take", take},
	} {
		output.WriteString(expect(t, d.Handler(), step.status, step.method, "/v1/"+step.path, step.body, nil).Body.String())
	}
	if strings.Contains(output.String(), apiKey) {
		t.Errorf("the output shows the key:\n%s", &output)
	}
}
