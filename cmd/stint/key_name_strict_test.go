package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// onCallWithRedis is an operator at a service with one strict limit, named api.
func onCallWithRedis(t *testing.T, redis *redistest.Server, key httplimit.Key) *onCall {
	store, err := strict.Open(redis.URL(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	node, err := stint.Open(stint.Config{MaxKeys: nodetest.MaxKeys, Strict: store, StrictTimeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(nodetest.Canceled()) })
	limit := stint.PerHour(2).WithName("api").WithMode(stint.Strict)
	limit.OnFailure = stint.FailClosed
	return onCallAt(t, node, nil, httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: limit, Key: key}}}))
}

func TestCommandsSendNoSecretToRedis(t *testing.T) {
	const secret = "sk_live_1"
	redis := redistest.Start(t)
	redis.Do("CONFIG", "SET", "slowlog-log-slower-than", "0")
	redis.Do("CONFIG", "SET", "slowlog-max-len", "10000") // Redis 6.2 takes one setting at a time
	o := onCallWithRedis(t, redis, httplimit.BasicUser().Hashed())
	o.expect(secret, 200, 200, 429)
	o.run(true, "peek --key "+secret, "denied")
	for _, command := range []string{"peek", "usage", "return", "charge", "reset", "ban --for 1h", "unban", "override --rate 5/h", "override --remove"} {
		o.run(true, command+" --limit api --key "+secret)
	}
	o.expect(secret, 200)
	if log := strings.Join(redis.Ask("SLOWLOG", "GET", "10000"), " "); strings.Contains(log, secret) || !strings.Contains(log, ":api") {
		t.Errorf("want only the digest among Redis's commands: %.2000s", log)
	}
}

// The warning after a change reads the key under other limits too, but not the secret that is one part of it.
func TestChangeOfAJoinedKeySendsNoSecretToRedis(t *testing.T) {
	const secret = "sk_live_1"
	redis := redistest.Start(t)
	redis.Do("CONFIG", "SET", "slowlog-log-slower-than", "0")
	redis.Do("CONFIG", "SET", "slowlog-max-len", "10000")
	config := filepath.Join(t.TempDir(), "rules.yaml")
	writeFile(t, config, `
caller: [header X-User, address]
trusted_proxies: none
limits:
  pair: {limit: 5/h, key: [address, secret X-Api-Key]}
  bill: 5/h mode=strict
  client: {limit: 5/h, key: address}
  office: {limit: 5/h mode=strict, key: address}
routes: {default: [pair, bill, client, office]}`)
	p := serveProcess(t, "one", "--redis", redis.URL(), "--config", config)
	for limit, key := range map[string]string{"pair": "192.0.2.1 " + secret, "client": secret} {
		for _, operation := range []string{"reset", "unban"} {
			resp, err := http.Post("http://"+p.http+"/v1/"+operation, "application/json", strings.NewReader(fmt.Sprintf(`{"limit": %q, "key": %q}`, limit, key)))
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Fatal(resp, err)
			}
			resp.Body.Close()
		}
	}
	if log := strings.Join(redis.Ask("SLOWLOG", "GET", "10000"), " "); strings.Contains(log, secret) || !strings.Contains(log, ":bill") {
		t.Errorf("want only the digest among Redis's commands: %.2000s", log)
	}
}

func TestCorrectAnAmountInRedis(t *testing.T) {
	o := onCallWithRedis(t, redistest.Start(t), httplimit.BasicUser().Or(httplimit.Key{}))
	o.run(true, "charge --limit api --key acme --n 2")
	o.expect("acme", 429)
	o.run(true, "return --limit api --key acme")
	o.expect("acme", 200, 429)
}

func TestBanFindsItsKeyDuringAnOutage(t *testing.T) {
	redis := redistest.Start(t)
	o := onCallWithRedis(t, redis, httplimit.BasicUser().Or(httplimit.Key{}))
	o.expect("acme", 200)
	redis.Kill()
	o.run(true, "ban --limit api --key acme --for 1h", "key: 1:acme")
}

func TestOverrideWithoutGossipWarns(t *testing.T) {
	redis := redistest.Start(t)
	one, two := onCallWithRedis(t, redis, httplimit.BasicUser()), onCallWithRedis(t, redis, httplimit.BasicUser())
	one.run(true, "override --limit api --key acme --rate blocked --for 1h --temporary", "only this node has changed")
	one.expect("acme", 429)
	two.expect("acme", 200)
	one.run(true, "override --limit api --key acme --remove --temporary", "only this node has changed")
	one.expect("acme", 200)
}
