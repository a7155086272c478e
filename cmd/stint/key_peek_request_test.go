package main

import (
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/stinttest"
)

// accountAndKey counts by two serial numbers. The account's rule has a cost, which is always 1.
func accountAndKey() httplimit.Options {
	id := func(header string) httplimit.Key {
		return httplimit.ValueFunc(func(r *http.Request) any { return r.Header.Get(header) })
	}
	return httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerDay(2).WithName("account"), Key: id("X-Account"), Cost: func(*http.Request) int64 { return 1 }},
		{Limit: stint.PerDay(9).WithName("key"), Key: id("X-Key-Id")},
	}}
}

func TestLookupSeparatesTheKeysOfTwoRules(t *testing.T) {
	node := stinttest.Node(t)
	o := onCallAt(t, node, nil, httplimit.Must(node, accountAndKey()))
	send := func(account, key string) {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header = http.Header{"X-Account": {account}, "X-Key-Id": {key}}
		o.service.ServeHTTP(httptest.NewRecorder(), r)
	}
	node.AllowN("20", stint.PerDay(2).WithName("account"), 2) // as if through another replica
	send("1", "1")
	send("22", "7")
	o.run(true, "peek --key 20", "Denied: ", `Under the limit "key", this name would be another caller`)
	o.run(true, "peek --key 22", "Allowed: ")
	send("22", "20")
	o.run(true, "peek --key 20", "two callers", `Under the limit "account": Denied`, `Under the limit "key": Allowed`)
}

// The rules give a request different keys, but their forms show that one caller has both.
func TestLookupJoinsTwoFormsOfOneName(t *testing.T) {
	user, address := httplimit.BasicUser(), httplimit.Key{}
	for _, other := range []httplimit.Key{user.Or(address), httplimit.Join(user, address), user.Hashed()} {
		node := stinttest.Node(t)
		o := onCallAt(t, node, nil, httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{
			{Limit: stint.PerDay(9).WithName("plain"), Key: user},
			{Limit: stint.PerDay(1).WithName("other"), Key: other},
		}}))
		o.expect("acme", 200, 429)
		if out := o.run(true, "peek --key acme --address 192.0.2.1", `has used up the limit "other"`); strings.Contains(out, "two callers") {
			t.Errorf("acme is one caller: %s", out)
		}
	}
}

// A limit that counts callers can still count a named caller by its address.
func TestLookupFindsTheAddressUnderALimitByCaller(t *testing.T) {
	for _, file := range []string{
		"caller: address\nlimits: {api: 1/h}\nroutes: {default: api}",
		"caller: [user, address]\nlimits: {api: 1/h}\nroutes: {default: {limits: api, key: address}, /own: api}",
	} {
		o := onCallWithFile(t, file, httplimit.Options{})
		o.expect("acme", 200, 429)
		o.run(true, "peek --key acme --address 192.0.2.1", `its address has used up the limit "api"`)
	}
}

func TestPeekTakesAnAddress(t *testing.T) {
	o := onCallWithFile(t, "caller: user\nblock: [198.51.100.0/24]\nlimits: {api: 1/h, day: 1/day}\nroutes: {default: [api, day]}", httplimit.Options{})
	o.expect("acme", 200, 429)
	o.run(true, "peek --key acme", "Denied: ", "Add its address")
	o.run(true, "peek --key acme --address 198.51.100.9", "Blocked: ")
	o.run(true, "peek --address 198.51.100.9", "Blocked: ")
	o.run(true, "peek --key 198.51.100.9:443", "Blocked: ")
	o.run(true, "peek --key acme --address [::ffff:198.51.100.9]:443", "Blocked: ")
	o.run(false, "peek", "--address")
	o.run(false, "peek --limit api --key acme --address 192.0.2.1", "--limit")
	o.run(false, "peek --key 192.0.2.2 --address 192.0.2.1", "only one")
	if out := o.run(false, "peek --address sk_live", "IP address"); strings.Contains(out, "sk_live") {
		t.Errorf("the error has the secret: %s", out)
	}

	o.run(true, "reset --limit day --key acme", `Denied: this caller has used up the limit "api"`)
	if out := o.run(true, "reset --limit api --key acme"); strings.Contains(out, "Denied") {
		t.Errorf("the caller is free: %s", out)
	}
	o.expect("acme", 200)
}

func TestPeekOfAnAddressWithAPort(t *testing.T) {
	o := onCallWithFile(t, "caller: [user, address]\nlimits: {api: 1/h}\nroutes: {default: api}", httplimit.Options{})
	o.expect("", 200, 429) // from 192.0.2.1
	o.run(true, "peek --key 192.0.2.1:4711", "Denied", `"api"`)

	// A program can also use a server's address and port as a key.
	for server, limit := range map[string]stint.Limit{"10.0.0.1:5432": stint.PerHour(1).WithName("api"), "10.0.0.2:5432": stint.PerHour(1).WithName("queries")} {
		o.node.Allow(server, limit)
		o.run(true, "peek --key "+server, server, limit.Name, "1 of 1")
	}

	o.node.Allow("[fe80::1%eth0]:80", stint.PerHour(1).WithName("api"))
	o.run(true, "peek --key [fe80::1%eth0]:80", "1 of 1")

	node := stinttest.Node(t)
	byTarget := httplimit.Rule{Limit: stint.PerHour(1).WithName("targets"), Key: httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return r.Host, true })}
	o = onCallAt(t, node, nil, httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{byTarget}}))
	if out := o.run(true, "peek --json --key 10.0.0.3:5432"); !strings.Contains(out, "10.0.0.3:5432") {
		t.Errorf("an idle key of a rule that counts no addresses has lost its port: %s", out)
	}
}

func TestOneBanIsOneRow(t *testing.T) {
	const file = "caller: [secret X-Api-Key, user, address]\nlimits: {api: {limit: 9/h, overrides: {acme: 20/h}}}\nroutes: {default: api}"
	for key, listed := range map[string]string{"192.0.2.77": "192.0.2.77", "2001:db8::7": "2001:db8::/64", `"acme"`: `"acme"`} {
		o := onCallWithFile(t, file, httplimit.Options{})
		o.run(true, "ban --limit api --for 1h --key "+key)
		if out := o.run(true, "bans --json"); strings.Count(out, `"key"`) != 1 || !strings.Contains(out, strings.Trim(listed, `"`)) {
			t.Errorf("%s: want one row: %s", key, out)
		}
		var short api.BansResponse
		resp, err := http.Get(o.server + "/v1/bans?n=1")
		if err == nil {
			err = json.UnmarshalRead(resp.Body, &short)
			resp.Body.Close()
		}
		if err != nil || len(short.Bans) != 1 || short.Bans[0].Limit != "api" || !strings.Contains(short.Bans[0].Key, strings.Trim(listed, `"`)) {
			t.Errorf("%s: the shortest list is %+v, %v, want the same row", key, short, err)
		}
		o.run(true, "unban --limit api --key "+listed)
		if bans := o.node.Bans(); len(bans) > 0 {
			t.Errorf("%s: %v remain", key, bans)
		}
	}
}
