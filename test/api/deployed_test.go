package api_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/strict"
)

// tracedStore is a [stint.StoreWrapper].
type tracedStore struct{ stint.Store }

func (s tracedStore) Unwrap() stint.Store { return s.Store }

// Replicas that share only Redis must say which limits count there, and what their proxies are.
func TestReplicaOnRedisAlone(t *testing.T) {
	server := redistest.Start(t)
	open := func(url, bind string, wrapped bool) *stint.Node {
		store, err := strict.Open(url, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		cfg := stint.Config{Bind: bind, Strict: store}
		if wrapped {
			cfg.Strict = tracedStore{store}
		}
		node, err := stint.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Stop)
		return node
	}

	api, off := stint.PerHour(12).WithName("api"), stint.Unlimited().WithName("api")
	plan := func(*http.Request) (stint.Limit, bool) { return stint.PerHour(1), true }
	by := func(l stint.Limit, rate func(*http.Request) (stint.Limit, bool)) httplimit.Options {
		return httplimit.Options{Rules: []httplimit.Rule{{Limit: l, Key: httplimit.Everyone(), Rate: rate}}}
	}
	other := fmt.Sprint("redis://0.0.0.0:", server.Port()) // it reaches this machine, but is no loopback address
	for _, tt := range []struct {
		name     string
		node     *stint.Node
		deployed bool
	}{
		{"Redis elsewhere", open(other, "", false), true},
		{"wrapped store", open(other, "", true), true},
		{"Redis on loopback", open(server.URL(), "", false), false},
		{"localhost", open(fmt.Sprint("redis://localhost:", server.Port()), "", false), false},
		{"Unix socket", open("unix://"+server.Dir()+"/absent.sock", "", false), false},
		{"gossip on loopback", open(other, "127.0.0.1:0", false), false},
	} {
		check := func(what any, err error, remedy string) {
			t.Helper()
			wantErr := tt.deployed && remedy != ""
			if (err != nil) != wantErr || wantErr && !strings.Contains(err.Error(), remedy) {
				t.Errorf("%s, %v: got error %v", tt.name, what, err)
			}
		}
		for i, c := range []struct {
			options httplimit.Options
			remedy  string
		}{
			{by(api, nil), "stint.Strict"},
			{by(api.WithMode(stint.Owner), nil), "stint.Strict"},
			{by(api.WithMode(stint.Shared), nil), "stint.Strict"},
			{by(off, plan), "stint.Strict"},
			{by(off, nil), ""},
			{by(off.WithMode(stint.Strict), plan), ""},
			{by(api.WithMode(stint.Local), nil), ""},
			{httplimit.PerClient(api.WithMode(stint.Strict)), `"none"`},
			{httplimit.PerClient(api.WithMode(stint.Strict), "none"), ""},
		} {
			_, err := httplimit.New(tt.node, c.options)
			check(i, err, c.remedy)
		}
		for text, remedy := range map[string]string{
			"trusted_proxies: []\nroutes: {/a: [1/h mode=strict, 5/day]}":                                               "mode=strict",
			"trusted_proxies: []\nlimits: {a: {limit: blocked, overrides: {acme: 1/h}}}":                                "mode=strict",
			"trusted_proxies: []\nlimits: {a: {limit: 1/h mode=strict, overrides: {b: 2/h, c: blocked, d: unlimited}}}": "",
			"trusted_proxies: []\nroutes: {/a: 1/h mode=local}":                                                         "",
			"routes: {/a: 1/h mode=strict}":                                                                             "trusted_proxies",
		} {
			set, err := rules.Parse("rules.yaml", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			_, err = rules.Middleware(tt.node, set, nil, httplimit.Options{})
			check(text, err, remedy)
		}

		// Guards choose strict mode by themselves.
		for _, guard := range []func(*stint.Node, authlimit.Options) (*authlimit.Guard, error){authlimit.NewPasswords, authlimit.NewKeys, authlimit.NewCodes} {
			_, err := guard(tt.node, authlimit.Options{})
			check("guard", err, "")
			_, err = guard(tt.node, authlimit.Options{Limit: stint.Limit{Name: "owned", Mode: stint.Owner}})
			check("guard in owner mode", err, "stint.Strict")
			if err != nil && strings.Contains(err.Error(), "Local") {
				t.Errorf("%s: the error suggests a mode in which each replica verifies all guesses: %v", tt.name, err)
			}
		}
	}
}

// Only Redis on loopback is known not to be shared with other machines.
func TestLimitCountedAloneBesideRedis(t *testing.T) {
	server := redistest.Start(t)
	for host, wantMistake := range map[string]bool{"127.0.0.1": false, "0.0.0.0": true} {
		store, err := strict.Open(fmt.Sprint("redis://", host, ":", server.Port()), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		node, err := stint.Open(stint.Config{Strict: store, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Stop()

		file := filepath.Join(t.TempDir(), "rules.yaml")
		write := func(text string) {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("limits: {billing: 5/h mode=strict, old: 10/min}")
		live, err := rules.Open(node, file, nil)
		if err != nil {
			t.Fatal(err)
		}
		if problems := fmt.Sprint(node.Problems()); strings.Contains(problems, "whole limit old") != wantMistake {
			t.Errorf("with Redis at %s, got the problems %s", host, problems)
		}
		write("limits: {billing: 5/h mode=strict}")
		if _, err := live.Reload(); err != nil || len(node.Problems()) > 0 {
			t.Errorf("after the limit's removal, got %v and the problems %v", err, node.Problems())
		}
	}
}
