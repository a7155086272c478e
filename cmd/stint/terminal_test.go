package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
)

const controlText = "a\x1b[2J\u009b\x7f\u202e\r\nforged"

func checkEscaped(t *testing.T, output string) {
	t.Helper()
	if strings.ContainsAny(output, "\x1b\u009b\x7f\u202e\r") || strings.Contains(output, "\nforged") || !strings.Contains(output, "forged") {
		t.Errorf("want the text with its control characters escaped, got %q", output)
	}
}

func TestServerTextIsEscaped(t *testing.T) {
	text, _ := json.Marshal(controlText)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/reset" {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprintf(w, `{"error":%[1]s, "ok":true, "source":"shared", "limit":"api", "hold":%[1]s,
			"members":[{"name":%[1]s, "addr":%[1]s, "state":%[1]s}], "limits":[{"name":%[1]s, "bound":1}],
			"bans":[{"limit":%[1]s, "key":%[1]s}], "top":[{"limit":%[1]s, "key":%[1]s}]}`, text)
	}))
	defer server.Close()
	for _, command := range []string{
		"members", "members --json", "bans", "top --once", "reset --limit api --key k", "hold --limit api --key k --n 1 --ttl 1s",
	} {
		t.Run(command, func(t *testing.T) {
			out, _ := exec.Command("stint", append(strings.Fields(command), "--server", server.URL)...).CombinedOutput()
			checkEscaped(t, string(out))
			var body struct{ Hold string }
			if err := json.Unmarshal(out, &body); strings.HasSuffix(command, "--json") && body.Hold != controlText {
				t.Errorf("escaping changed the JSON value to %q (%v)", body.Hold, err)
			}
		})
	}
}

func TestUserTextIsEscaped(t *testing.T) {
	out, _ := exec.Command("stint", "serve", "--key-file", "\x1b[2Jforged").CombinedOutput()
	checkEscaped(t, string(out))

	p := serveProcess(t, "one", "--name", controlText)
	p.kill()
	checkEscaped(t, strings.Join(p.log, "\n"))
}
