package main

import (
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

func (o *onCall) expectHeader(header string, statuses ...int) {
	o.Helper()
	for i, want := range statuses {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", header)
		if o.service.ServeHTTP(w, r); w.Code != want {
			o.Fatalf("request %d: status %d, want %d", i+1, w.Code, want)
		}
	}
}

func onCallWithKey(t *testing.T, key httplimit.Key) *onCall {
	node := stinttest.Node(t)
	rule := httplimit.Rule{Limit: stint.PerDay(2).WithName("api"), Key: key}
	return onCallAt(t, node, nil, httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{rule}}))
}

// An override or ban gives state to both spellings of a token, but only one has usage.
func TestUsageOfATokenAfterAnOverride(t *testing.T) {
	token := httplimit.Header("Authorization")
	for _, header := range []string{"Bearer sk_live", "sk_live"} {
		for name, o := range map[string]*onCall{
			"plain":  onCallWithKey(t, token),
			"hashed": onCallWithKey(t, token.Hashed().Or(httplimit.Key{})),
			"file":   onCallWithFile(t, "caller: secret Authorization\nlimits: {api: 2/day}\nroutes: {default: api}", httplimit.Options{}),
		} {
			t.Run(name+" "+header, func(t *testing.T) {
				o.T = t
				o.expectHeader(header, 200)
				o.run(true, "override --limit api --key sk_live --rate 3/day")
				o.expectHeader(header, 200, 200, 429)
				o.run(true, "peek --limit api --key sk_live", "would be denied")
				o.run(true, "usage --limit api --key sk_live", "100%")
				o.run(true, "ban --limit api --key sk_live --for 1h")
				o.run(true, "unban --limit api --key sk_live", "used up the limit")
			})
		}
	}
}

func TestPrefixedTokenBansNoOtherKeys(t *testing.T) {
	o := onCallWithKey(t, httplimit.Header("Authorization").Or(httplimit.Key{}))
	o.run(true, "ban --limit api --key 1:sk_live --for 1h")
	if bans := o.node.Bans(); len(bans) != 2 {
		t.Errorf("got %v, want the token with and without its scheme", bans)
	}
}
