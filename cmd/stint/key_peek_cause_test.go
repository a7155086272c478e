package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

// onCallWithRoutes is an operator at a service with guards, a limit on all of its API, and a narrower one.
func onCallWithRoutes(t *testing.T) *onCall {
	node, user := stinttest.Node(t), httplimit.BasicUser()
	return withGuards(onCallAt(t, node, nil, httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerHour(2).WithName("user"), Key: user, Routes: []string{"/"}},
		{Limit: stint.PerDay(1).WithName("exports"), Key: user, Routes: []string{"/pdf", "/csv"}},
	}}))).onCall
}

func TestHeadlinePrefersAPrefixToPathsAndToOwnTakes(t *testing.T) {
	o := onCallWithRoutes(t)
	o.expect("acme", 200, 200, 429)
	o.node.Allow("acme", stint.PerDay(1).WithName("mails"))
	o.run(true, "charge --limit exports --key acme")
	o.run(true, "peek --json --key acme", `"headline":"Denied on /: `, `"select":0`, `"Denied on /pdf and /csv: `, `"Denied in a program's own takes: `)
}

func TestBanAdviceNamesNoLimitOfAGuard(t *testing.T) {
	if out := onCallWithRoutes(t).run(true, "ban --limit exports --key acme --for 1h", "banned only on /pdf and /csv"); strings.Contains(out, "login") {
		t.Errorf("a ban under a guard's limit stops no route: %s", out)
	}
}

func TestTenantIsNoCaller(t *testing.T) {
	o := onCallWithFile(t, "caller: user\nlimits: {quota: 9/day, tenant: {limit: 1/day, key: header X-Org}}\nroutes: {default: quota, /org: [quota, tenant]}", httplimit.Options{})
	o.expect("ann", 200)
	o.run(true, "peek --key ann", "Allowed by the limits that could be checked", `"tenant": look up its header X-Org`)
	if out := o.run(true, "ban --limit tenant --key initech --for 1h", "banned only on /org"); strings.Contains(out, "quota") || strings.Contains(out, "block") {
		t.Errorf("the advice is for a caller named initech: %s", out)
	}
}

func TestBlockedLimitWithoutARouteDeniesOnlyItsTakes(t *testing.T) {
	o := onCallWithRoutes(t)
	o.expect("acme", 200)
	o.node.Allow("other", stint.Blocked().WithName("closed"))
	o.run(true, "peek --json --key acme", `"headline":"Allowed`, `the limit \"closed\" allows nobody`)
}

func TestOnlyLimitThatIsBlockedDeniesTheCaller(t *testing.T) {
	node := stinttest.Node(t)
	node.Allow("bob", stint.Blocked().WithName("api"))
	onCallAt(t, node, nil, func(h http.Handler) http.Handler { return h }).run(true, "peek --key bob", `Denied: the limit "api" allows nobody`)
}
