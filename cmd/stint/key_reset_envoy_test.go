//go:build unix

package main

import (
	"encoding/json"
	"testing"
)

// A rule with a unit counts under two limits. A reset of either must free the caller, and nobody else.
func TestOneResetFreesAnEnvoyCaller(t *testing.T) {
	const rate = 3
	p := newConfigMap(t, shopRules(rate)).start(t, "--http=127.0.0.1:0")
	var addr struct{ HTTP string }
	noError(t, json.Unmarshal([]byte(p.serving), &addr))
	operator := &onCall{T: t, server: "http://" + addr.HTTP}

	// passed sends one request more than the rule allows.
	passed := func(user string) (n int) {
		t.Helper()
		for range rate + 1 {
			_, body := fetchText(t, p.addr.JSON+"/json", `{"domain":"shop","descriptors":[{"entries":[{"key":"user","value":"`+user+`"}]}]}`)
			var response struct{ OverallCode string }
			noError(t, json.Unmarshal([]byte(body), &response))
			if response.OverallCode == "OK" {
				n++
			}
		}
		return n
	}
	for _, user := range []string{"ann", "bob"} {
		if got := passed(user); got != rate {
			t.Fatalf("%d of %s's first requests passed, want %d", got, user, rate)
		}
	}

	for _, limit := range []string{"envoy:year:3", "envoy:year"} {
		operator.run(true, "reset --key shop|user|ann| --limit "+limit)
		if got := passed("ann"); got != rate {
			t.Errorf("after a reset of %s, %d requests passed, want %d", limit, got, rate)
		}
		if got := passed("bob"); got != 0 {
			t.Errorf("after a reset of %s, %d requests of another caller passed, want 0", limit, got)
		}
	}
}
