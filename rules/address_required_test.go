package rules

import (
	"errors"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestDeployedReplicaNeedsTrustedProxies(t *testing.T) {
	for text, readsAddress := range map[string]bool{
		"routes: {default: 1/h}":                                                 true,
		"caller: secret X-Api-Key\nroutes: {/a: 1/h}":                            true, // anonymous callers
		"routes: {/a: {limits: [1/h], key: [route, address]}}":                   true,
		"routes: {/a: {limits: [1/h], key: [route, caller]}}":                    true,
		"limits: {a: {limit: 1/h, key: network}}\nroutes: {/a: a}":               true,
		"tiers: {free: [1/h]}\ndefault_tier: free":                               true,
		"allow: [10.0.0.0/8]":                                                    true,
		"block: [192.0.2.1]":                                                     true,
		"limits: {a: 1/h}":                                                       false,
		"limits: {a: {limit: 1/h, key: address}}":                                false,
		"limits: {a: 1/h}\nblock: [acme]":                                        false,
		"routes: {/a: {limits: [1/h], key: secret X-Api-Key}}":                   false,
		"limits: {a: {limit: 1/h, key: everyone}}\nroutes: {default: a}":         false,
		"limits: {a: {limit: 1/h, key: user}}\ntiers: {t: [a]}\ndefault_tier: t": false,
	} {
		deployed := nodetest.Deployed(t)
		check := func(node *stint.Node, text string, wantErr bool) {
			t.Helper()
			l, _ := live(t, node, text)
			for _, rules := range []Decider{l, parse(t, text)} {
				_, err := Middleware(node, rules, nil, httplimit.Options{})
				faults, _ := errors.AsType[Faults](err)
				hasRemedies := len(faults) == 1 && faults[0].Line > 0 &&
					strings.Contains(err.Error(), "trusted_proxies: [10.0.0.0/8]") && strings.Contains(err.Error(), "trusted_proxies: []")
				if (err != nil) != wantErr || hasRemedies != wantErr {
					t.Errorf("%q: got error %v", text, err)
				}
			}
		}
		check(deployed, text, readsAddress)
		check(deployed, text+"\ntrusted_proxies: []", false)
		check(deployed, text+"\ntrusted_proxies: [172.16.0.0/12]", false)
		check(alone(t, stint.Config{}), text, false)
	}
}

func TestReloadWithoutTrustedProxiesKeepsRules(t *testing.T) {
	node := nodetest.Deployed(t)
	l, _ := live(t, node, rate(1)+"trusted_proxies: []")
	if _, err := Middleware(node, l, nil, httplimit.Options{}); err != nil {
		t.Fatal(err)
	}
	write(t, l.Path(), rate(2))
	if _, err := l.Reload(); err == nil || !strings.Contains(l.Stats().LastError, "trusted_proxies") {
		t.Errorf("got error %v", err)
	}
	if active, _ := node.Limit("api"); events(l) != 1 || active.Events != 1 {
		t.Errorf("the rules allow %d events and the node %d, want the previous 1", events(l), active.Events)
	}
}
