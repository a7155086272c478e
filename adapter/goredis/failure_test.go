package goredis

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A lossyNetwork closes the connection of one script, once armed, when Redis has run it and replied.
type lossyNetwork struct{ armed atomic.Bool }

func (n *lossyNetwork) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &lossyConn{Conn: conn, network: n}, nil
}

type lossyConn struct {
	net.Conn
	network *lossyNetwork
	lose    atomic.Bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("\r\neval")) && c.network.armed.CompareAndSwap(true, false) {
		c.lose.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.lose.Load() {
		c.Close()
		return 0, io.EOF
	}
	return n, err
}

func addrs(servers []*redistest.Server) (all []string) {
	for _, s := range servers {
		all = append(all, s.Addr())
	}
	return all
}

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// eachClient runs test with each kind of client, on default options unless its name says otherwise.
func eachClient(t *testing.T, dial dialer, test func(t *testing.T, c redis.UniversalClient, primaries []*redistest.Server)) {
	one := []*redistest.Server{redistest.Start(t)}
	cluster := redistest.StartCluster(t, false, "--cluster-node-timeout", "60000").Primaries
	sentinel := redistest.StartSentinel(t)
	for _, s := range sentinel.Sentinels { // a pause must not cause a failover
		s.Do("SENTINEL", "SET", redistest.SentinelName, "down-after-milliseconds", "60000")
	}
	run := func(name string, primaries []*redistest.Server, c redis.UniversalClient) {
		defer c.Close()
		t.Run(name, func(t *testing.T) { test(t, c, primaries) })
	}
	addr := one[0].Addr()
	run("single", one, redis.NewClient(&redis.Options{Addr: addr, Dialer: dial}))
	run("context timeouts", one, redis.NewClient(&redis.Options{Addr: addr, Dialer: dial, ContextTimeoutEnabled: true}))
	run("no socket deadlines", one, redis.NewClient(&redis.Options{Addr: addr, Dialer: dial, ContextTimeoutEnabled: true, ReadTimeout: -2}))
	run("ring", one, redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}, Dialer: dial, HeartbeatFrequency: time.Hour}))
	run("cluster", cluster, redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs(cluster), Dialer: dial}))
	run("cluster with retries", cluster, redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs(cluster), Dialer: dial, MaxRetries: 3}))
	run("sentinel", []*redistest.Server{sentinel.Primary}, redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: redistest.SentinelName, SentinelAddrs: addrs(sentinel.Sentinels), Dialer: dial,
	}))
}

func TestLostReply(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	var network lossyNetwork
	eachClient(t, network.dial, func(t *testing.T, c redis.UniversalClient, _ []*redistest.Server) {
		ctx, key, l := t.Context(), t.Name(), stint.PerDay(100)
		s := store(t, c)
		if _, err := s.Take(ctx, key, l, 1); err != nil { // loads the script
			t.Fatal(err)
		}
		network.armed.Store(true)
		_, err := s.Take(ctx, key, l, 1)
		if failure, ok := errors.AsType[*stint.StoreError](err); !ok || !failure.Unknown {
			t.Errorf("got %v, want an unknown outcome", err)
		}
		if d, err := s.Take(ctx, key, l, 1); err != nil || d.Remaining != 97 {
			t.Errorf("got %d remaining, %v after three takes, want 97", d.Remaining, err)
		}

		// The service's own commands are still retried, so the same loss runs them twice.
		network.armed.Store(true)
		if runs, err := c.Eval(ctx, "return redis.call('INCR', KEYS[1])", []string{key}).Int(); err != nil || runs != 2 {
			t.Errorf("the service's script ran %d times, %v, want 2", runs, err)
		}
	})
}

func TestStalledServer(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const timeout, margin = 100 * time.Millisecond, 900 * time.Millisecond // go-redis alone waits 5 s or more
	eachClient(t, nil, func(t *testing.T, c redis.UniversalClient, primaries []*redistest.Server) {
		ctx, key := t.Context(), t.Name()
		l := stint.PerDay(100).WithMode(stint.Strict).WithName("api")
		patient := store(t, c)
		hasty, err := strict.New(adapt(t, c), &strict.Options{Timeout: timeout})
		if err != nil {
			t.Fatal(err)
		}
		node, err := stint.Open(stint.Config{Strict: patient, StrictTimeout: timeout, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(ctx)
		if _, err := patient.Take(ctx, key, l, 1); err != nil {
			t.Fatal(err)
		}

		for _, s := range primaries {
			s.Pause()
		}
		inTime := func(name string, call func()) {
			start := time.Now()
			call()
			if took := time.Since(start); took > timeout+margin {
				t.Errorf("%s took %v with a timeout of %v", name, took, timeout)
			}
		}
		timedOut := func(err error) {
			if failure, ok := errors.AsType[*stint.StoreError](err); !ok || failure.Cause != stint.CauseTimeout || !failure.Unknown {
				t.Errorf("got %v, want a timeout with an unknown outcome", err)
			}
		}
		inTime("Take on an open connection", func() {
			_, err := hasty.Take(ctx, key, l, 1)
			timedOut(err)
		})
		inTime("Ping on a new connection", func() { timedOut(hasty.Ping(ctx)) })
		inTime("Allow", func() {
			if d := node.Limiter(l).Allow("other " + key); d.Source != stint.SourceFallback {
				t.Errorf("got the source %v, want the fallback", d.Source)
			}
		})
		for _, s := range primaries {
			s.Resume()
			s.Do("PING")
		}

		// The take that timed out is refunded when its reply arrives.
		var d stint.Decision
		refunded := testkit.Poll(10*time.Second, func() bool {
			d, err = patient.Take(ctx, key, l, 0)
			return err == nil && d.Remaining == 99
		})
		if !refunded {
			t.Fatalf("got %d remaining, %v after one allowed take, want 99", d.Remaining, err)
		}
	})
}

func TestEndedContext(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: redistest.Start(t).Addr()})
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := adapt(t, c).Eval(ctx, "return 'ran'", nil, nil)
	if failure, ok := errors.AsType[*stint.StoreError](err); !ok || failure.Unknown || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a canceled call that was not sent", err)
	}
}

func TestCloneIsNotRetried(t *testing.T) {
	if !script(t.Context(), "eval", "", nil, nil).Clone().NoRetry() {
		t.Error("a clone may be retried")
	}
}
