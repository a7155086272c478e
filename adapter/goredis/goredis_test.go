package goredis

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
	"github.com/stint-go/stint/strict"
)

func options(addr string) *redis.Options {
	return &redis.Options{Addr: addr, MaxRetries: -1, DialerRetries: 1, ContextTimeoutEnabled: true, PoolTimeout: time.Minute}
}

func store(t *testing.T, c redis.UniversalClient) *strict.Store {
	t.Helper()
	t.Cleanup(func() { c.Close() })
	client, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	s, err := strict.New(client, &strict.Options{Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The suite of all Takers, through go-redis.
func TestTakers(t *testing.T) {
	server := redistest.Start(t)
	takertest.Run(t, func(t *testing.T, body func(*takertest.Rig)) {
		t.Parallel()
		s := store(t, redis.NewClient(options(server.Addr())))
		body(&takertest.Rig{
			T: t, Mode: stint.Strict, Sync: func() {}, Grain: time.Microsecond, Bare: true, Runs: 4,
			Takers: []takertest.Taker{takertest.OfStore(s)},
		})
	})
	if server.NoKeyWithoutTTL() == 0 {
		t.Error("no keys: this shows nothing")
	}
}

// Through a client of a cluster each key is asked where it is, also once it has moved.
func TestCluster(t *testing.T) {
	c := redistest.StartCluster(t, false)
	var addrs []string
	for _, p := range c.Primaries {
		addrs = append(addrs, p.Addr())
	}
	s := store(t, redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, MaxRetries: -1, ContextTimeoutEnabled: true}))
	l := stint.PerHour(100).WithName("api")
	take := func(key string, want int64) {
		t.Helper()
		if d, err := s.Take(context.Background(), key, l, 1); err != nil || d.Remaining != want {
			t.Errorf("%s: got %+v, %v, want %d left", key, d, err, want)
		}
	}
	for i := range 100 {
		take(fmt.Sprint("key", i), 99)
	}
	slot := c.Slot("key7")
	home := slot * 3 / 16384
	c.Move(slot, c.Primaries[home], c.Primaries[(home+1)%3], nil)
	take("key7", 98)
	if c.NoKeyWithoutTTL() != 100 {
		t.Error("not a key for each")
	}
}

// Causes are told apart through go-redis, too.
func TestCauses(t *testing.T) {
	server := redistest.Start(t)
	s := store(t, redis.NewClient(options(server.Addr())))
	fails := func(want stint.Cause, unknown bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		defer cancel()
		_, err := s.Take(ctx, "ann", stint.PerHour(100), 1)
		var failure *stint.StoreError
		if !errors.As(err, &failure) || failure.Cause != want || failure.Unknown != unknown {
			t.Errorf("got %v, want %s, unknown %v", err, want, unknown)
		}
	}
	if _, err := s.Take(context.Background(), "ann", stint.PerHour(100), 1); err != nil {
		t.Fatal(err)
	}
	server.Do("CONFIG", "SET", "maxmemory", "1")
	fails(stint.CauseMemory, false)
	server.Do("CONFIG", "SET", "maxmemory", "0")
	server.Pause()
	fails(stint.CauseTimeout, true)
	server.Resume()
	server.Do("PING")
	server.Kill()
	fails(stint.CauseRefused, false)
}

// A client that repeats commands is not taken.
func TestRetries(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer c.Close()
	if _, err := New(c); !errors.Is(err, errRetries) {
		t.Errorf("got %v for a client that retries", err)
	}
	cc := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}, MaxRetries: 3})
	defer cc.Close()
	if _, err := New(cc); !errors.Is(err, errRetries) {
		t.Errorf("got %v for a cluster's client that retries", err)
	}
}
