package statuspage_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/metrics"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/statuspage"
)

const apiKey = "sk_live_zq7x"

func TestViewersSeeNoAPIKey(t *testing.T) {
	const plain, overridden = "limits: {api: 1/h}\n", "limits: {api: {limit: 1/h, overrides: {" + apiKey + ": 2/h}}}\n"
	for name, text := range map[string]string{
		"caller":        overridden + "caller: [secret X-Api-Key, address]\nroutes: {default: api}",
		"joined caller": overridden + "caller: [secret X-Api-Key]\nroutes: {default: {limits: api, key: [caller, route]}}",
		"route's key":   overridden + "routes: {default: {limits: api, key: secret X-Api-Key}}",
		"joined key":    plain + "routes: {default: {limits: api, key: [secret X-Api-Key, route]}}",
		"header":        plain + "caller: [header X-Api-Key]\nroutes: {default: api}",
		"other tier":    plain + "caller: [secret X-Api-Key]\ntiers: {free: api, pro: 2/h}\ndefault_tier: free\ncallers: {" + apiKey + ": pro}",
		"allowed":       plain + "caller: [secret X-Api-Key]\nroutes: {default: api}\nallow: " + apiKey,
		"blocked":       plain + "caller: [secret X-Api-Key]\nroutes: {default: api}\nblock: " + apiKey,
	} {
		t.Run(name+"/service", func(t *testing.T) { checkKeyStaysHidden(t, text, false) })
		t.Run(name+"/daemon", func(t *testing.T) { checkKeyStaysHidden(t, text, true) })
	}
}

// checkKeyStaysHidden gives an API key to every command, rightly and wrongly, and then breaks the rules file.
func checkKeyStaysHidden(t *testing.T, text string, onDaemon bool) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	node, err := stint.Open(stint.Config{Logger: logger})
	must(err)
	defer node.Close(t.Context())
	file := filepath.Join(t.TempDir(), "rules.yaml")
	must(os.WriteFile(file, []byte(text), 0o600))
	live, err := rules.Open(node, file, &rules.Options{Logger: logger})
	must(err)
	limit, err := rules.Middleware(node, live, nil, httplimit.Options{Logger: logger})
	must(err)
	page, err := statuspage.Handler(node, statuspage.Options{IsAdmin: func(*http.Request) bool { return true }, Rules: live, Logger: logger})
	must(err)
	if onDaemon {
		d := daemon.New(node, logger)
		must(d.UseRules(live))
		page = d.Handler()
	}

	send := func(h http.Handler, method, path, body string) {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("X-Api-Key", apiKey)
		h.ServeHTTP(httptest.NewRecorder(), r)
	}
	search := func(where, output string) {
		t.Helper()
		for line := range strings.Lines(output) {
			if strings.Contains(line, apiKey) {
				t.Fatalf("%s shows the key: %s", where, line)
			}
		}
	}
	paths := []string{"stats", "problems", "top", "limits", "members", "bans?hide_keys=true"}
	if !onDaemon { // a daemon lists the stored keys for its admin, and its page does not show that list
		paths = append(paths, "overrides?limit=api")
	}
	view := func(after string) {
		t.Helper()
		for _, path := range paths {
			search(path+" after "+after, expect(t, page, 200, "GET", "/v1/"+path, "", nil).Body.String())
		}
	}

	for range 2 { // before and after the caller's first requests
		for _, c := range []struct{ command, fields string }{
			{"ban", `,"for":60`}, {"ban", `,"for":-1`}, {"unban", ""}, {"override", `,"rate":"2/h"`}, {"override", `,"rate":"x"`},
			{"charge", `,"n":5`}, {"take", `,"n":2`}, {"take", ""}, {"hold", ""}, {"return", `,"n":1`}, {"reset", ""},
		} {
			for _, name := range []string{"api", "unknown"} {
				for _, key := range []string{apiKey, apiKey + " default"} { // alone, and joined with a route
					send(page, "POST", "/v1/"+c.command, `{"limit":"`+name+`","key":"`+key+`"`+c.fields+`}`)
				}
			}
			view(c.command)
		}
		send(page, "GET", "/v1/lookup?key="+apiKey, "")
		send(page, "GET", "/v1/peek?limit=api&key="+apiKey, "")
		send(page, "POST", "/v1/usage", `{"limit":"api","keys":["`+apiKey+`"]}`)
		for range 5 {
			send(limit(http.NotFoundHandler()), "GET", "/", "")
		}
		view("requests")
	}

	must(os.WriteFile(file, []byte(text+"\n"+apiKey+": pro"), 0o600))
	if _, err := live.Reload(); err == nil {
		t.Error("the broken file was accepted")
	}
	view("a failed reload")
	search("a metric", expect(t, metrics.Handler(node, nil), 200, "GET", "/", "", nil).Body.String())
	must(node.Close(t.Context()))
	search("the log", log.String())
	if !strings.Contains(log.String(), "admin change") {
		t.Error("no command was logged")
	}
}
