package goredis

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// No purge can reach the connection of a subscription, a pipeline or a blocking command, so another purge would not help.
func TestServiceConnectionsAreReplacedOnce(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(context.Context, *redis.Client){
		"subscription": func(ctx context.Context, c *redis.Client) { c.Subscribe(ctx, "news") },
		"borrowed": func(ctx context.Context, c *redis.Client) {
			c.Conn().Ping(ctx)
			c.Ping(ctx)
		},
		"pipeline": func(ctx context.Context, c *redis.Client) {
			c.Pipelined(ctx, func(p redis.Pipeliner) error { return p.Ping(ctx).Err() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var dials atomic.Int64
			count := func(context.Context, *redis.Conn) error {
				dials.Add(1)
				return nil
			}
			c := redis.NewClient(&redis.Options{Addr: redistest.Start(t).Addr(), OnConnect: count})
			c.Ping(t.Context())
			use(t.Context(), c)
			guardOf(c).nodeTimeout.Store(int64(time.Minute))
			dials.Store(0)
			s := store(t, c) // its first call replaces the connection
			for range 5 {
				if err := s.Ping(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * inspectEvery)
			}
			if dials.Load() != 1 {
				t.Errorf("got %d new connections, want 1", dials.Load())
			}
		})
	}
}

// The first purge misses connections that are in use. Over TLS, go-redis alone would not see them close.
func TestBusyConnectionsAreReplacedLater(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	roots, args := redistest.Certify(t, t.TempDir(), "127.0.0.1")
	port := testkit.FreePort(t)
	server := redistest.Start(t, append(args, "--tls-port", strconv.Itoa(port), "--tls-auth-clients", "no")...)
	c := redis.NewClient(&redis.Options{Addr: testkit.Loopback(port), TLSConfig: &tls.Config{RootCAs: roots}})
	busy := c.Conn()
	busy.Ping(t.Context())
	c.Ping(t.Context())
	s := store(t, c)
	guardOf(c).nodeTimeout.Store(int64(time.Minute))
	take := func() {
		t.Helper()
		if _, err := s.Take(t.Context(), "ann", stint.PerDay(10), 1); err != nil {
			t.Fatal(err)
		}
	}
	take()
	// Newer connections that are not idle must not hide the old one.
	defer c.Subscribe(t.Context(), "news").Close()
	go c.BLPop(t.Context(), 0, "jobs")
	awaitRedis(t, "BLPOP", func() bool { return server.Info("blocked_clients", "INFO", "clients") == "1" })
	busy.Close()
	time.Sleep(2 * inspectEvery)
	take()
	server.Do("LPUSH", "jobs", "done")
	awaitRedis(t, "the end of BLPOP", func() bool { return c.PoolStats().IdleConns == 2 })
	server.Do("CLIENT", "KILL", "TYPE", "normal")
	take()
}

// A pingWatcher is a connection that calls a function before it sends PING.
type pingWatcher struct {
	net.Conn
	beforePing func()
}

func (w pingWatcher) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("\nping\r")) {
		w.beforePing()
	}
	return w.Conn.Write(b)
}

// Beyond MaxActiveConns, a command fails instead of waiting for a connection.
func TestRepairLeavesConnectionsToTheService(t *testing.T) {
	t.Parallel()
	const size = 4
	var (
		c     *redis.Client
		mu    sync.Mutex // the service needs one connection at a time
		pings int
	)
	serve := func() {
		mu.Lock()
		defer mu.Unlock()
		pings++
		time.Sleep(10 * time.Millisecond) // the round trip, during which the other pings take their connections
		if err := c.Echo(t.Context(), "hello").Err(); err != nil {
			t.Errorf("the service's command failed: %v", err)
		}
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		inner, err := new(net.Dialer).DialContext(ctx, network, addr)
		return pingWatcher{inner, serve}, err
	}
	c = redis.NewClient(&redis.Options{Addr: redistest.Start(t).Addr(), MaxActiveConns: size, Dialer: dial})
	defer c.Close()
	var held []*redis.Conn
	for i := range size {
		held = append(held, c.Conn())
		held[i].Echo(t.Context(), "hello")
	}
	for _, conn := range held {
		conn.Close()
	}

	g := guardOf(c)
	g.nodeTimeout.Store(int64(time.Minute))
	g.refresh(t.Context())
	if pings <= size {
		t.Errorf("the repair sent %d pings, want %d to purge and more to dial", pings, size)
	}
}
