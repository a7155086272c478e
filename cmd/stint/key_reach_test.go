package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A replica is a daemon as an operator and a caller see it.
type replica struct {
	*onCall
	*process
}

// twoReplicas starts daemons with the strict limit paid and the shared limit free.
func twoReplicas(t *testing.T, redis *redistest.Server, gossip bool) (a, b replica) {
	flags := []string{"--redis", redis.URL(), "--limit", "paid=2/day mode=strict", "--limit", "free=2/day", "--limit", "own=2/day mode=local"}
	if gossip {
		all := startCluster(t, flags...)
		a.process, b.process = all[0], all[1]
	} else {
		a.process, b.process = serveProcess(t, "one", flags...), serveProcess(t, "two", flags...)
	}
	a.onCall, b.onCall = &onCall{T: t, server: a.http}, &onCall{T: t, server: b.http}
	return a, b
}

// take makes a real request for n events.
func (r replica) take(limit, key string, n int) (status int) {
	resp, err := http.Post("http://"+r.http+"/v1/take", "application/json", strings.NewReader(fmt.Sprintf(`{"limit":%q,"key":%q,"n":%d}`, limit, key, n)))
	if err != nil {
		r.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

// shows waits until the replica denies ann and lists her ban, or does neither.
func (r replica) shows(limit string, denied, listed bool) {
	r.Helper()
	testkit.Eventually(r.T, 15*time.Second, fmt.Sprintf("%s to deny ann: %t, and list her: %t", r.name, denied, listed), func() bool {
		return strings.Contains(r.run(true, "bans"), limit+" ann") == listed && (r.take(limit, "ann", 0) == 429) == denied
	})
}

func (r replica) awaitRedis(available bool) {
	r.Helper()
	testkit.Eventually(r.T, 15*time.Second, fmt.Sprint("Redis to be available: ", available), func() bool {
		r.take("paid", "probe", 0)
		var s api.Stats
		return r.get("/v1/stats", &s) == nil && s.Strict.Away != available
	})
}

func outage(redis *redistest.Server, during func(), all ...replica) {
	redis.Pause()
	for _, r := range all {
		r.awaitRedis(false)
	}
	during()
	redis.Resume()
	for _, r := range all {
		r.awaitRedis(true)
	}
}

func TestLiftedBanStaysLiftedThroughAnOutage(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	a, b := twoReplicas(t, redis, true)
	a.take("paid", "ann", 1)
	b.take("paid", "bob", 2)
	for _, end := range []func(){
		func() {
			a.run(false, "unban --limit paid --key ann", "Redis is unavailable", "the ban is lifted only on")
		},
		func() { a.run(true, "ban --limit paid --key ann --for 1ms") },
	} {
		a.run(true, "ban --limit paid --key ann --for 24h")
		b.shows("paid", true, true)
		outage(redis, func() {
			b.shows("paid", true, true)
			end()
			a.run(false, "reset --limit paid --key bob", "Redis is unavailable", "the usage in Redis has not changed")
			b.shows("paid", false, false)
		}, a, b)
		a.shows("paid", false, false)
		b.shows("paid", false, false)
	}
	if status := b.take("paid", "bob", 1); status != 429 {
		t.Errorf("got %d after a reset that failed", status)
	}

	// The last change counts, whichever replica has made it.
	outage(redis, func() {
		a.run(false, "unban --limit paid --key ann")
		b.expectQuiet(b.run(true, "ban --limit paid --key ann --for 1h"))
		a.shows("paid", true, true)
	}, a, b)
	a.shows("paid", true, true)

	redis.Kill()
	a.run(false, "unban --limit paid --key ann")
	b.run(false, "unban --limit paid --key cy")
	b.terminate(t)
}

func TestChangeSaysThatItReachedOneReplica(t *testing.T) {
	t.Parallel()
	const onlyHere = "only this node has changed"
	redis := redistest.Start(t)
	a, b := twoReplicas(t, redis, false)
	a.take("free", "bob", 2)
	b.take("free", "bob", 2)
	a.run(true, "ban --limit free --key ann --for 1h", onlyHere)
	b.shows("free", false, false)
	a.run(true, "unban --limit free --key ann", onlyHere)
	b.run(true, "unban --limit free --key ann", "only this node was checked")
	a.run(true, "reset --limit free --key bob", onlyHere)
	a.run(true, "override --limit free --key bob --rate 9/day", onlyHere)
	if here, there := a.take("free", "bob", 1), b.take("free", "bob", 1); here != 200 || there != 429 {
		t.Errorf("got %d from the replica that changed, and %d from the other", here, there)
	}

	a.take("paid", "ann", 1)
	outage(redis, func() {
		a.run(true, "ban --limit paid --key ann --for 1h", onlyHere, "ban the key again once Redis works")
	}, a, b)
	b.shows("paid", false, false)
	a.expectQuiet(a.run(true, "ban --limit paid --key ann --for 1h"))
	b.shows("paid", true, false)
	b.run(true, "bans", "only the bans that were made on this node")
}

func TestLiftedBanStaysLiftedWithoutGossip(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	a, b := twoReplicas(t, redis, false)
	a.run(true, "ban --limit paid --key ann --for 24h")
	redis.Do("CONFIG", "SET", "maxmemory", "1")
	b.run(true, "ban --limit paid --key ann --for 1h", "Redis has not stored the ban")
	b.run(false, "unban --limit paid --key ann", "Redis is out of memory", "unban again once Redis works")
	redis.Do("CONFIG", "SET", "maxmemory", "0")
	b.awaitRedis(true)
	b.shows("paid", true, false)
	b.run(true, "unban --limit paid --key ann", "unbanned", "another replica can keep its own copy")
	testkit.Eventually(t, 15*time.Second, "the ban to leave the list without a request of its key", func() bool {
		return !strings.Contains(a.run(true, "bans"), "paid ann")
	})
	outage(redis, func() { a.shows("paid", false, false) }, a)
}

func TestChangeNamesAnUnreachableReplica(t *testing.T) {
	t.Parallel()
	a, b := twoReplicas(t, redistest.Start(t), true)
	a.take("free", "ann", 1)
	a.expectQuiet(a.run(true, "ban --limit free --key ann --for 1h"))
	a.take("own", "ann", 1)
	a.expectQuiet(a.run(true, "override --limit own --key ann --rate 9/day"))
	a.run(true, "reset --limit own --key ann", "mode=local")
	b.kill()
	testkit.Eventually(t, 30*time.Second, "a warning that names the replica", func() bool {
		return strings.Contains(a.run(true, "ban --limit free --key ann --for 1h"), "the change has not reached two")
	})
}

func TestNewestBansComeFirst(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	for _, gossip := range []bool{true, false} {
		a, _ := twoReplicas(t, redis, gossip)
		for i := range 30 {
			a.run(true, fmt.Sprintf("ban --limit free --key key%d --for 24h", i))
		}
		a.run(true, "ban --limit free --key zed --for 10m")
		var list api.BansResponse
		if err := a.get("/v1/bans?n=2", &list); err != nil || len(list.Bans) != 2 || list.Bans[0].Key != "zed" || list.Bans[1].Key != "key29" {
			t.Errorf("gossip: %t: got %+v, %v", gossip, list, err)
		}

		c, err := client.New(client.Config{URL: "http://" + a.http})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if bans, err := c.Bans(t.Context()); err != nil || len(bans) != 31 || bans[0].Key != "key0" {
			t.Errorf("got %v, %v from package client, want the order of Node.Bans", bans, err)
		}
	}
}
