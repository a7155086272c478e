package adapters

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
)

// served sends a request n times, and returns how often the handler ran.
func (r *rig) served(n int, method string, headers ...string) (served int) {
	r.Helper()
	for range n {
		req, err := http.NewRequest(method, r.url+"/items/7", nil)
		must(err)
		for pair := range slices.Chunk(headers, 2) {
			req.Header.Add(pair[0], pair[1])
		}
		resp, err := r.client.Do(req)
		must(err)
		if r.read(resp) == "ok" {
			served++
		}
	}
	return served
}

// asRuleAndFile runs test on every stack, with the rule and with the rules file that says the same.
func asRuleAndFile(t *testing.T, rule httplimit.Rule, file string, test func(*rig)) {
	t.Run("rule", func(t *testing.T) {
		onEveryStack(t, func(r *rig) {
			r.start(only(rule))
			test(r)
		})
	})
	t.Run("file", func(t *testing.T) {
		onEveryStack(t, func(r *rig) {
			set, err := rules.Parse("rules.yaml", []byte("trusted_proxies: "+proxyIP+"\n"+file))
			must(err)
			r.wrapped, err = rules.Middleware(r.node, set, nil, httplimit.Options{})
			must(err)
			r.start()
			test(r)
		})
	})
}

func TestPreflightsShareNoBudget(t *testing.T) {
	rule := httplimit.Rule{Limit: hourly(3), Key: httplimit.Header("X-Key")}
	asRuleAndFile(t, rule, "routes: {/: {limits: 3/h, key: header X-Key}}", func(r *rig) {
		preflights := func(n int, from string, more ...string) int {
			return r.served(n, "OPTIONS", append(more, "Origin", "https://a.example", "Access-Control-Request-Method", "PUT", "X-Forwarded-For", from)...)
		}
		// The handler has no method, so it works for a preflight too.
		abused := 0
		for i := range 10 {
			abused += preflights(1, fmt.Sprintf("198.51.100.%d, 203.0.113.99", i))
		}
		if abused != 3 {
			r.Errorf("%d preflights of one client that forges its address were served, want 3", abused)
		}
		for i := range 12 {
			if preflights(1, fmt.Sprint("203.0.113.", i)) != 1 {
				r.Errorf("the preflight of client %d was denied", i)
			}
		}
		if found := r.mistakes(); found != "" {
			r.Errorf("preflights were reported: %s", found)
		}

		if n := r.served(5, "GET"); n != 3 {
			r.Errorf("%d requests without the key were served, want 3", n)
		}
		if preflights(1, "203.0.113.50", "X-HTTP-Method-Override", "DELETE") != 0 {
			r.Error("a method override passed for a preflight")
		}
		if n := preflights(2, "203.0.113.51", "X-Key", "a") + r.served(5, "GET", "X-Key", "a"); n != 3 {
			r.Errorf("%d requests and preflights with one key were served, want 3", n)
		}
	})
}

func TestMethodOverrideEscapesNoRoute(t *testing.T) {
	rule := httplimit.Rule{Limit: hourly(3), Routes: []string{"DELETE /items/{id}"}}
	asRuleAndFile(t, rule, "routes: {'DELETE /items/{id}': 3/h}", func(r *rig) {
		const override = "X-HTTP-Method-Override"
		if n := r.served(2, "POST", override, "DELETE") + r.served(3, "POST", override, "delete"); n != 3 {
			r.Errorf("%d overridden requests were served, want 3", n)
		}
		if r.served(1, "DELETE", override, "GET") != 0 {
			r.Error("an override has lifted the limit of the request's own method")
		}
		if n := r.served(2, "POST") + r.served(2, "POST", override, "PUT"); n != 4 {
			r.Errorf("%d of 4 requests with other methods were served", n)
		}
	})
}
