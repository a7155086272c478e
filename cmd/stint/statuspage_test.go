package main

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/statuspage"
)

// TestStatusPage starts three daemons, Redis and an embedding service for the browser test.
func TestStatusPage(t *testing.T) {
	const nodejs, script = "../../test/browser/node_modules/.bin/node", "../../test/browser/statuspage.js"
	const apiToken, adminToken = "api-token-for-the-test", "admin-token-for-the-test"
	browser := cmp.Or(os.Getenv("STINT_TEST_BROWSER"), "chromium")
	testkit.RequireProgram(t, browser)
	if _, err := os.Stat(nodejs); err != nil {
		testkit.Missing(t, "Playwright", "run make browser")
	}
	if _, err := os.Stat(script); err != nil { // also makes Go's test cache depend on it
		t.Fatal(err)
	}
	file := func(content string) string {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}

	redis := redistest.Start(t)
	rules := file("limits: {api: 5/day, exact: 5/day mode=strict}\n")
	flags := []string{
		"--gossip", "127.0.0.1:0", "--config", rules, "--redis", redis.URL(), "--strict-timeout", "5s",
		"--api-token-file", file(apiToken), "--admin-token-file", file(adminToken),
	}
	setup := map[string]any{
		"browser": exec.Command(browser).Path, "apiToken": apiToken, "adminToken": adminToken,
		"rules": rules, "redisPid": redis.Pid(), "embedded": serveEmbeddedPage(t),
	}
	for _, name := range []string{"one", "two", "three"} {
		p := serveProcess(t, name, flags...)
		flags = append(flags, "--join", p.gossip)
		setup[name] = map[string]any{"url": "http://" + p.http, "pid": p.cmd.Process.Pid}
	}
	arg, err := json.Marshal(setup)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), nodejs, "--test-reporter=spec", script, string(arg))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// serveEmbeddedPage returns the URL of a read-only page. A request for /define adds a limit.
func serveEmbeddedPage(t *testing.T) string {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(t.Context()) })
	page, err := statuspage.Handler(node, statuspage.Options{})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/debug/limits/", page)
	mux.HandleFunc("/define", func(_ http.ResponseWriter, r *http.Request) {
		node.Allow("key", stint.PerSecond(1).WithName(r.FormValue("name")))
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + "/debug/limits"
}
