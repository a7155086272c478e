package main

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/stinttest"
)

// replicaWith returns an operator at a node whose service has the named limits, each by user.
func replicaWith(t *testing.T, node *stint.Node, limits ...string) *onCall {
	var options httplimit.Options
	for _, name := range limits {
		options.Rules = append(options.Rules, httplimit.Rule{Limit: stint.PerHour(9).WithName(name), Key: httplimit.BasicUser()})
	}
	return onCallAt(t, node, nil, httplimit.Must(node, options))
}

// await repeats a command until its output contains want.
func (o *onCall) await(args, want string) {
	o.Helper()
	testkit.Eventually(o.T, 5*time.Second, args+" shows "+want, func() bool { return strings.Contains(o.run(true, args), want) })
}

func TestListsMarkARenamedLimit(t *testing.T) {
	testkit.Long(t)
	nodes := stinttest.Cluster(t, 2)
	old, renamed := replicaWith(t, nodes[0], "user", "quota"), replicaWith(t, nodes[1], "customer", "quota")
	old.run(true, "override --limit user --key globex --rate 99/h")
	old.run(true, "override --limit user --key globex --rate 999/h --for 1h --temporary")
	old.run(true, "override --limit quota --key globex --rate 99/h")
	old.run(true, "ban --limit quota --key initech --for 1h")
	old.run(true, "ban --limit user --key acme --for 1h")

	renamed.await("bans", "user (only on other nodes) acme")
	renamed.run(true, "bans", "quota initech", "note: ")
	renamed.run(true, "bans --json", `"limit":"","key":"acme"`, `"limit_status":"peers_only","peer_limit":"user"`)
	renamed.expect("acme", http.StatusOK)
	renamed.expect("initech", http.StatusTooManyRequests)
	old.expect("acme", http.StatusTooManyRequests)
	old.quietly("bans", "user acme")
	old.quietly("overrides --limit user", "globex")

	if err := nodes[0].Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	renamed.await("bans", "(unknown limit) acme")
	renamed.run(false, "overrides --limit user", "unknown limit", "overrides that remain under this name, and do not apply on this node: 2")
	renamed.run(true, "overrides --limit quota", "globex", "limits that this node does not have, such as renamed or removed ones: 2")
}

func TestListsDoNotMarkARuleBeforeItsFirstRequest(t *testing.T) {
	const file = "caller: user\nlimits: {api: {limit: 9/h, overrides: {acme: 20/h}}, other: 9/h}\nroutes: {default: api}"
	nodes := stinttest.Cluster(t, 2)
	busy, idle := onCallWithSet(t, nodes[0], file, httplimit.Options{}), onCallWithSet(t, nodes[1], file, httplimit.Options{})
	busy.expect("acme", http.StatusOK)
	busy.run(true, "override --limit api --key acme --rate 99/h")
	busy.run(true, "ban --limit api --key acme --for 1h")
	testkit.Eventually(t, 5*time.Second, "the bans arrive", func() bool { return len(nodes[1].Bans()) == 2 })
	idle.quietly("overrides --limit other")
	idle.quietly("bans", "api acme")
	idle.expect("acme", http.StatusTooManyRequests)
}

func TestListsMarkALimitThatAReloadRemoved(t *testing.T) {
	node, path := stinttest.Node(t), filepath.Join(t.TempDir(), "rules.yaml")
	const file = "caller: user\nlimits: {api: 9/h}\nroutes: {default: api}"
	writeFile(t, path, file)
	live, err := rules.Open(node, path, nil)
	if err != nil {
		t.Fatal(err)
	}
	reload := func(text string) {
		writeFile(t, path, text)
		if _, err := live.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	o := onCallAt(t, node, live, rulesMiddleware(t, node, live, httplimit.Options{}))
	o.run(true, "ban --limit api --key acme --for 1h")
	o.run(true, "override --limit api --key globex --rate 99/h")

	reload(strings.ReplaceAll(file, "api", "orders"))
	o.expect("acme", http.StatusOK)
	o.run(true, "bans", "api (not in the rules file) acme")
	o.run(true, "overrides --limit api", "globex", "no longer in the rules file")

	reload(file)
	o.expect("acme", http.StatusTooManyRequests)
	o.quietly("bans", "api acme")
	o.quietly("overrides --limit api", "globex")
}

// A page takes one rules file, but its service can have two.
func TestListsDoNotMarkALimitOfAnotherRulesFile(t *testing.T) {
	node := stinttest.Node(t)
	open := func(limit string) *rules.Live {
		path := filepath.Join(t.TempDir(), "rules.yaml")
		writeFile(t, path, "caller: user\nlimits: {"+limit+": 9/h}\nroutes: {default: "+limit+"}")
		live, err := rules.Open(node, path, nil)
		if err != nil {
			t.Fatal(err)
		}
		return live
	}
	o := onCallAt(t, node, open("api"), rulesMiddleware(t, node, open("admin"), httplimit.Options{}))
	o.run(true, "ban --limit admin --key acme --for 1h")
	o.expect("acme", http.StatusTooManyRequests)
	o.quietly("bans", "admin acme")
}
