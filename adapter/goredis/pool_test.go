package goredis

import (
	"context"
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// The service has filled the pool before it calls New, and the server closes connections that were just used.
func TestClosedConnectionsOfUsedClient(t *testing.T) {
	t.Parallel()
	roots, args := redistest.Certify(t, t.TempDir(), "127.0.0.1")
	port := testkit.FreePort(t)
	server := redistest.Start(t, append(args, "--tls-port", strconv.Itoa(port), "--tls-auth-clients", "no")...)
	c := redis.NewClient(&redis.Options{Addr: testkit.Loopback(port), TLSConfig: &tls.Config{RootCAs: roots}})
	conns := []*redis.Conn{c.Conn(), c.Conn(), c.Conn(), c.Conn()}
	for _, conn := range conns {
		conn.Ping(t.Context())
	}
	for _, conn := range conns {
		conn.Close()
	}
	s := store(t, c)
	for i := range int64(5) {
		if d, err := s.Take(t.Context(), "ann", stint.PerDay(10), 1); err != nil || d.Remaining != 9-i {
			t.Fatalf("take %d: got %d remaining, %v", i, d.Remaining, err)
		}
		server.Do("CLIENT", "KILL", "TYPE", "normal")
	}
	if guardOf(c) != adapt(t, c).(*client).guard {
		t.Error("each call of New adds a hook")
	}
}

// A slot's keys are taken from while it migrates, which go-redis does with a pipeline.
func TestAskRedirection(t *testing.T) {
	testkit.Sweep(t)
	t.Parallel()
	servers := redistest.StartCluster(t, false, "--cluster-node-timeout", "60000")
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs(servers.Primaries)})
	s, left := store(t, c), int64(100)
	take := func(stage int) {
		left--
		if d, err := s.Take(t.Context(), "ann", stint.PerDay(100), 1); err != nil || d.Remaining != left {
			t.Errorf("stage %d: got %d remaining, %v, want %d", stage, d.Remaining, err, left)
		}
	}
	take(-1)
	testkit.Eventually(t, time.Minute, "calls need no goroutine", guardOf(c).appliesDeadlines)
	slot := servers.Slot("ann")
	home := slot * 3 / 16384
	servers.Move(slot, servers.Primaries[home], servers.Primaries[(home+1)%3], take)
}

// A scriptCounter is a hook that counts EVALSHA commands.
type scriptCounter struct{ atomic.Int64 }

func (*scriptCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*scriptCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h *scriptCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "evalsha" {
			h.Add(1)
		}
		return next(ctx, cmd)
	}
}

func TestHooksBeforeAndAfterNew(t *testing.T) {
	t.Parallel()
	c := redis.NewClient(&redis.Options{Addr: redistest.Start(t).Addr()})
	var before, after scriptCounter
	c.AddHook(&before)
	s := store(t, c)
	before.Store(0) // strict.New has tried the settings
	take := func(direct bool) {
		t.Helper()
		if _, err := s.Take(t.Context(), "ann", stint.PerDay(10), 1); err != nil {
			t.Fatal(err)
		}
		if got := guardOf(c).appliesDeadlines(); got != direct {
			t.Errorf("calls need no goroutine: got %v, want %v", got, direct)
		}
	}
	c.Ping(t.Context()) // a new connection rebuilds the hooks
	take(true)
	c.AddHook(&after)
	take(false)
	if before.Load() != 2 || after.Load() != 1 {
		t.Errorf("the hooks saw %d and %d scripts, want 2 and 1", before.Load(), after.Load())
	}
	if c.Options().ContextTimeoutEnabled {
		t.Error("the client's options have changed")
	}
}

func TestRingAndEvictionAreReported(t *testing.T) {
	t.Parallel()
	addr := redistest.Start(t, "--maxmemory", "50mb", "--maxmemory-policy", "volatile-lru").Addr()
	for ring, c := range map[bool]redis.UniversalClient{
		false: redis.NewClient(&redis.Options{Addr: addr}),
		true:  redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}}),
	} {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		logged := func(text string) bool {
			all, _ := os.ReadFile(log.Name())
			return strings.Contains(string(all), text)
		}
		n := openNode(t, stint.Config{Strict: store(t, c), StrictTimeout: time.Minute, Logger: slog.New(slog.NewTextHandler(log, nil))})
		if d := n.Allow("ann", stint.PerDay(10).WithMode(stint.Strict)); !d.OK || d.Source != stint.SourceStrict {
			t.Errorf("%T: got %+v, want Redis to allow it", c, d)
		}
		if lists(n, stint.ProblemMistake) != ring || logged("Ring is unsafe") != ring {
			t.Errorf("%T: got the problems %v, and a warning: %v", c, n.Problems(), logged("Ring is unsafe"))
		}
		testkit.Eventually(t, 20*time.Second, "the policy is listed and logged", func() bool {
			return lists(n, stint.ProblemEviction) && logged("policy=volatile-lru")
		})
	}
}

// nestingHook records whether it has run inside itself.
type nestingHook struct {
	nested *atomic.Bool
}

func (h nestingHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h nestingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h nestingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "eval" && ctx.Value(h.nested) != nil {
			h.nested.Store(true)
		}
		return next(context.WithValue(ctx, h.nested, true), cmd)
	}
}

func TestServiceHooksRunOnce(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: redistest.Start(t).Addr()})
	defer c.Close()
	hook := nestingHook{nested: new(atomic.Bool)}
	c.AddHook(hook)
	adapted, _ := New(c)
	if got, err := adapted.Eval(t.Context(), "return 'ok'", nil, nil); got != "ok" || hook.nested.Load() {
		t.Errorf("got %q, %v; the hook ran twice: %t", got, err, hook.nested.Load())
	}
}

func TestServicePipelinesOfAnyLength(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: redistest.Start(t).Addr()})
	if _, err := store(t, c).Take(t.Context(), "ann", stint.PerDay(10), 1); err != nil {
		t.Fatal(err)
	}
	for n := 1; n <= 3; n++ {
		cmds, err := c.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for range n {
				p.Ping(t.Context())
			}
			return nil
		})
		if err != nil || len(cmds) != n {
			t.Errorf("a pipeline of %d commands: got %v, %v", n, cmds, err)
		}
	}
}
