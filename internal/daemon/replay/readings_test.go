package replay

import "testing"

func TestPathsMatchAsInForwardAuth(t *testing.T) {
	var log string
	for _, path := range []string{"/login", "/LOGIN", "/login/", "/logins"} {
		log += logLine("192.0.2.1", noon, path, 200)
	}
	if r := run(t, "routes: {/login: 1/day}", log); r.Denied != 2 {
		t.Errorf("%d requests were denied, want 2", r.Denied)
	}
}
