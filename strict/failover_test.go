package strict_test

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// relay returns the URL of a TCP proxy that sends each new connection to target, or closes it if
// target is nil.
func relay(t *testing.T, target *atomic.Pointer[redistest.Server]) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			if s := target.Load(); s != nil {
				if out, err := net.Dial("tcp", s.Addr()); err == nil {
					go pipe(in, out)
					go pipe(out, in)
					continue
				}
			}
			in.Close()
		}
	}()
	return "redis://" + l.Addr().String()
}

func TestProxyClosesConnection(t *testing.T) {
	err := openStore(t, relay(t, new(atomic.Pointer[redistest.Server])), "").Ping(bg)
	if err == nil || !strings.Contains(err.Error(), "HELLO") {
		t.Errorf("got %v, want the error to name the requirement", err)
	}
}

// A demoted primary keeps its connections, while its address now leads to the new one.
func TestFailoverBehindOneAddress(t *testing.T) {
	t.Parallel()
	redistest.EachVersion(t, func(t *testing.T, v redistest.Version) {
		for _, serveStale := range []string{"yes", "no"} {
			a, b := v.Start(t, "--replica-serve-stale-data", serveStale), v.Start(t)
			var target atomic.Pointer[redistest.Server]
			target.Store(a)
			l := openNode(t, stint.Config{Strict: openStore(t, relay(t, &target), "")}).Limiter(daily)
			a.Do("REPLICAOF", "127.0.0.1", strconv.Itoa(testkit.FreePort(t)))
			if d := l.Allow(key); d.Source != stint.SourceFallback {
				t.Fatalf("got %+v from a replica", d)
			}
			target.Store(b)
			testkit.Eventually(t, patience, "takes reach the new primary", func() bool { return l.Allow(key).Source == stint.SourceStrict })
		}
	})
}

func TestFailedShard(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	type server = redistest.Server
	maxmemory := func(n string) func(*server) { return func(s *server) { s.Do("CONFIG", "SET", "maxmemory", n) } }
	for name, tt := range map[string]struct{ fail, restore func(*server) }{
		"killed": {(*server).Kill, (*server).Restart},
		"hung":   {(*server).Pause, (*server).Resume},
		"full":   {maxmemory("1"), maxmemory("0")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, log := redistest.StartCluster(t, false, "--cluster-require-full-coverage", "no", "--cluster-node-timeout", "15000"), &syncLog{}
			const healthy, affected = "b", "a" // slots 3300 and 15495
			store := openStore(t, c.URL(), "")
			n := openNode(t, stint.Config{Strict: store, StrictTimeout: 2 * time.Second, Logger: slog.New(slog.NewTextHandler(log, nil))})
			l := n.Limiter(daily)
			tt.fail(c.Primaries[2])
			for range 20 {
				if d := l.Allow(affected); d.Source != stint.SourceFallback {
					t.Fatalf("got %+v from the failed shard", d)
				}
			}
			for range 20 {
				if d := l.Allow(healthy); d.Source != stint.SourceStrict {
					t.Fatalf("got %+v from a healthy shard:\n%s", d, log.text())
				}
			}
			holdAndRelease(t, l, healthy)
			holdAndRelease(t, n.Limiter(stint.Limit{Name: "slots", Algorithm: stint.Concurrency, Events: 1, Mode: stint.Strict}), healthy)
			_, err := store.Take(bg, affected, daily, 1)
			if e, ok := errors.AsType[*stint.StoreError](err); !ok || e.Unknown {
				t.Errorf("got %v, want a failure without waiting for the shard", err)
			}
			tt.restore(c.Primaries[2])
			testkit.Eventually(t, patience, "pending writes are delivered", func() bool { return n.Stats().Strict.Owed == 0 })
			if d := l.Allow(affected); d.Source != stint.SourceStrict || d.Remaining > daily.Events-21 {
				t.Errorf("got %+v after 21 takes", d)
			}
			if text := log.text(); strings.Contains(text, "circuit breaker open") {
				t.Error(text)
			}
		})
	}
}

// holdAndRelease makes enough holds for their IDs to cover every shard, and expects Redis to allow all.
func holdAndRelease(t *testing.T, l *stint.Limiter, key string) {
	t.Helper()
	for range 20 {
		h, err := l.Hold(bg, key, 1, time.Hour)
		if err != nil || !h.OK || h.Source != stint.SourceStrict {
			t.Fatalf("got %+v, %v from a healthy shard", h, err)
		}
		if err := h.Release(bg); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPingIgnoresReplicas(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := redistest.StartCluster(t, true, "--cluster-node-timeout", "15000")
	// A replica is listed only once it has replicated something.
	c.Primaries[0].Do("SET", "b", "1")
	for _, p := range c.Primaries {
		testkit.Eventually(t, patience, "the replica is listed", func() bool { return strings.Contains(strings.Join(p.Ask("CLUSTER", "SLOTS"), " "), c.Replicas[0].ID()) })
	}
	s := openStore(t, c.URL(), "")
	c.Replicas[0].Kill()
	for range 100 {
		if err := s.Ping(bg); err != nil {
			t.Fatal(err)
		}
	}
}
