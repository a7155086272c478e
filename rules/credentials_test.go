package rules

import (
	"fmt"
	"net/http/httptest"
	"testing"
)

func TestCredentialKeysAreSecret(t *testing.T) {
	for header, want := range map[string]bool{
		"authorization": true, "Proxy-Authorization": true, "Cookie": true, "Stint-Token": true, "X-Tenant": false,
	} {
		for _, file := range []string{
			"caller: [header %s]\nroutes: {default: [1/s]}",
			"caller: [header %s]\nroutes: {default: {limits: [1/s], key: [caller, method]}}",
			"routes: {default: {limits: [1/s], key: [method, header %s]}}",
		} {
			text := fmt.Appendf(nil, file, header)
			s, err := Parse("rules.yaml", text)
			if err != nil {
				t.Fatal(err)
			}
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set(header, "value")
			if got := s.Decide(r, Caller{}).Asks[0].Secret; got != want {
				t.Errorf("%q: Secret = %v, want %v", text, got, want)
			}
		}
	}
}

func TestCredentialInOverrideNameWarns(t *testing.T) {
	for source, suffix := range map[string]string{
		"header X-Api-Key": "secret X-Api-Key" + keysChange, "header x-auth-token": "secret X-Auth-Token" + keysChange, "header Apikey": "secret Apikey" + keysChange,
		"secret X-Api-Key": "", "header X-Tenant": "",
	} {
		wantWarning(t, "caller: ["+source+"]\nlimits: {search: {limit: 1/s, overrides: {sk_live_123: 9/s}}}", "1:10", suffix)
	}
}

// keysChange ends the advice to replace header with secret.
const keysChange = ", and then set the callers' bans and run-time overrides again, because their keys change and their counts restart"
