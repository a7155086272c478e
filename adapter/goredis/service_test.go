package goredis

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A service shares a client that has a subscription, a hook that wraps errors, and tokens that rotate.
// Between rounds of traffic, Redis sometimes closes the idle connections and forgets its scripts.
func TestServiceSharesItsClient(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const (
		workers  = 4
		requests = 25 // for each worker in a round
		quota    = 1_000_000
	)
	ctx := t.Context()
	token := func(round int) string { return fmt.Sprint("token", round) }
	server := redistest.Start(t, "--user", "app", "on", ">"+token(0), "~*", "&*", "+@all")
	tokens := &tokenStream{token: token(0)}
	// A retry would hide a failed command.
	c := redis.NewClient(&redis.Options{Addr: server.Addr(), StreamingCredentialsProvider: tokens, MaxRetries: -1})
	c.AddHook(new(wrappingHook))
	if err := c.Ping(ctx).Err(); err != nil {
		t.Fatal(err)
	}
	subscription := c.Subscribe(ctx, "news")
	defer subscription.Close()
	if _, err := subscription.Receive(ctx); err != nil {
		t.Fatal(err)
	}
	messages := subscription.Channel(redis.WithChannelSize(workers * requests))

	node := openNode(t, stint.Config{Strict: store(t, c), StrictTimeout: 10 * time.Second})
	limit := stint.PerDay(quota).WithMode(stint.Strict)
	var served atomic.Int64
	serve := func() {
		if d := node.Allow("ann", limit); !d.OK || d.Source != stint.SourceStrict {
			t.Errorf("got %+v, want Redis to allow it", d)
		}
		if err := c.Incr(ctx, "served").Err(); err != nil {
			t.Errorf("INCR: %v", err)
		}
		if _, err := c.Pipelined(ctx, func(p redis.Pipeliner) error { return p.Publish(ctx, "news", "served").Err() }); err != nil {
			t.Errorf("PUBLISH: %v", err)
		}
		served.Add(1)
	}

	round := 0
	for end := time.Now().Add(testkit.Size(3*time.Second, time.Minute, time.Minute)); time.Now().Before(end) && !t.Failed(); {
		round++
		var traffic sync.WaitGroup
		for range workers {
			traffic.Go(func() {
				for range requests {
					serve()
				}
			})
		}
		server.Do("ACL", "SETUSER", "app", ">"+token(round))
		tokens.rotate(token(round))
		traffic.Wait()
		server.Do("ACL", "SETUSER", "app", "<"+token(round-1))
		awaitRedis(t, "every message", func() bool { return len(messages) == cap(messages) })
		for range cap(messages) {
			<-messages
		}

		if round%3 == 1 {
			time.Sleep(idleAfter + inspectEvery)
			server.Do("CLIENT", "KILL", "TYPE", "normal")
			server.Do("SCRIPT", "FLUSH")
		}
	}

	if counted, err := c.Get(ctx, "served").Int64(); err != nil || counted != served.Load() {
		t.Errorf("Redis counted %d requests, %v, want %d", counted, err, served.Load())
	}
	if server.Info("cmdstat_auth", "INFO", "commandstats") == "" {
		t.Error("no open connection got a new token: this shows nothing")
	}
	if dials := c.PoolStats().PubSubStats.Created; dials != 1 {
		t.Errorf("the subscription dialed %d times, want 1", dials)
	}
	t.Logf("%d requests and %d rotations", served.Load(), round)
}
