package goredis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// pipeTo returns a connection to a server in memory, which stays silent if reply returns "".
func pipeTo(reply func(command string) string) net.Conn {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		for lines := bufio.NewScanner(far); lines.Scan(); {
			var n int
			fmt.Sscanf(lines.Text(), "*%d", &n)
			var words []string
			for range n {
				lines.Scan() // the length
				lines.Scan()
				words = append(words, lines.Text())
			}
			if text := reply(words[0]); text != "" {
				io.WriteString(far, text+"\r\n")
			}
		}
	}()
	return near
}

func pipeDialer(reply func(command string) string) dialer {
	return func(context.Context, string, string) (net.Conn, error) {
		return pipeTo(func(command string) string {
			switch command {
			case "hello", "client", "command":
				return "-ERR unknown command"
			}
			return reply(command)
		}), nil
	}
}

func TestWhenAConnectionIsChecked(t *testing.T) {
	const patience, long = defaultTimeout / 5, idleAfter + 1
	for name, c := range map[string]struct {
		idle, roundTrip, waits time.Duration
		calls, generation      int64
		reply                  string
		pings, alive           bool
	}{
		"just used":         {idle: idleAfter, calls: 1, generation: 1, alive: true},
		"outdated":          {idle: long, calls: 1, generation: 1, reply: "+PONG"},
		"not for Stint":     {idle: long, alive: true},
		"too far to ask":    {idle: long, calls: 1, roundTrip: patience + 1, alive: true},
		"answers":           {idle: long, calls: 1, reply: "+PONG", pings: true, alive: true},
		"forbids PING":      {idle: long, calls: 1, reply: "-NOPERM", pings: true, alive: true},
		"has another reply": {idle: long, calls: 1, reply: ":1", pings: true},
		"silent":            {idle: long, calls: 1, roundTrip: patience, waits: 2 * patience, pings: true},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			var pinged atomic.Bool
			p := &pool{guard: new(guard)}
			p.generation.Store(7)
			checked := newConn(pipeTo(func(string) string { pinged.Store(true); return c.reply }), p)
			defer checked.Close()
			checked.roundTrip.Store(int64(c.roundTrip))
			p.guard.calls.Store(c.calls)
			p.generation.Add(c.generation)
			time.Sleep(c.idle)
			start := time.Now()
			checked.SetDeadline(time.Time{})
			_, err := checked.SyscallConn()
			if (err == nil) != c.alive || pinged.Load() != c.pings || time.Since(start) != c.waits {
				t.Errorf("%s: got %v after %v; pinged: %t", name, err, time.Since(start), pinged.Load())
			}
			if checked.outdated() != (c.generation > 0 || c.waits > 0) || c.pings && c.alive && checked.idle() {
				t.Errorf("%s: outdated: %t, idle: %t", name, checked.outdated(), checked.idle())
			}
			if _, err := checked.SyscallConn(); err != nil {
				t.Errorf("%s: checked again without a new deadline: %v", name, err)
			}
		})
	}
}

func TestConnectionKeepsItsShortestRoundTrip(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := newConn(pipeTo(func(string) string { return "+PONG" }), new(pool))
		defer c.Close()
		for _, step := range [][2]time.Duration{{5, 5}, {9, 5}, {3, 3}} {
			c.pool.generation.Add(1)
			io.WriteString(c, "*1\r\n$4\r\nping\r\n")
			time.Sleep(step[0])
			if _, err := c.Read(make([]byte, 16)); err != nil || c.roundTrip.Load() != int64(step[1]) || c.outdated() {
				t.Errorf("%v: got %d, %v; outdated: %t", step, c.roundTrip.Load(), err, c.outdated())
			}
		}
	})
}

func TestOnlyAPushLeavesAReadableConnectionOpen(t *testing.T) {
	for reply, open := range map[string]bool{">0": true, "+PONG": false, "": true} {
		testkit.Bubble(t, func(t *testing.T) {
			c := newConn(pipeTo(func(string) string { return reply }), new(pool))
			defer c.Close()
			io.WriteString(c, "*1\r\n$4\r\nping\r\n")
			if got := c.openAfterRead(); got != open {
				t.Errorf("%q: got %t", reply, got)
			}
		})
	}
}

func TestRepairThatAPoolNeeds(t *testing.T) {
	var silent atomic.Bool
	r := redis.NewClient(&redis.Options{Protocol: 2, Dialer: pipeDialer(func(string) string {
		if silent.Load() {
			return ""
		}
		return "+PONG"
	})})
	defer r.Close()
	g := &guard{pools: new(sync.Map)}
	g.nodeTimeout.Store(int64(time.Minute))
	p := g.follow(r)
	expect := func(what string, quiet bool, want repair) {
		t.Helper()
		if got := p.inspect(quiet); got != want {
			t.Errorf("%s: got %d, want %d", what, got, want)
		}
	}
	lastUsed := func(ago time.Duration) {
		for c := range p.conns {
			c.readAt.Store(now() - int64(ago))
		}
	}
	expect("empty", true, noRepair)
	if err := r.Ping(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	lastUsed(time.Hour)
	expect("idle beside traffic", false, noRepair)
	expect("idle", true, probe)
	if p.repair(t.Context(), probe); p.generation.Load() != 0 {
		t.Error("a probe that was answered outdated the pool")
	}
	lastUsed(time.Hour)
	p.generation.Add(1)
	expect("outdated", false, redial)
	expect("already repaired", false, noRepair)
	p.inherited = true
	expect("inherited", false, purge)
	if p.inherited || p.purgePause != inspectEvery {
		t.Errorf("after a purge: inherited is %t, and the pause %v", p.inherited, p.purgePause)
	}
	p.inherited, p.purgePause = true, time.Hour
	expect("just purged", false, noRepair)
	p.purgedAt = 0
	if expect("purged long ago", false, purge); p.purgePause != 4*time.Hour {
		t.Errorf("the pause grew to %v", p.purgePause)
	}
	silent.Store(true)
	g.nodeTimeout.Store(int64(time.Millisecond))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if p.repair(ctx, probe); p.generation.Load() != 2 {
		t.Error("a probe that was not answered did not outdate the pool")
	}
}

func TestEvictionCheckByReply(t *testing.T) {
	info := func(policy, size string) string {
		text := "# Memory\r\nmaxmemory:" + size + "\r\nmaxmemory_policy:" + policy + "\r\n"
		return fmt.Sprintf("$%d\r\n%s", len(text), text)
	}
	var reply atomic.Value
	r := redis.NewClient(&redis.Options{Protocol: 2, Dialer: pipeDialer(func(string) string { return reply.Load().(string) })})
	defer r.Close()
	var log strings.Builder
	c := adapt(t, r).(*client)
	c.Attach(time.Minute, slog.New(slog.NewTextHandler(&log, nil)))
	for _, step := range []struct {
		reply              string
		problems, warnings int
		givesUp            bool
	}{
		{info("allkeys-lru", "0"), 0, 0, false}, {info("allkeys-lru", "9"), 1, 1, false}, {info("allkeys-lru", "9"), 1, 1, false},
		{"-ERR busy", 1, 1, false}, {info("noeviction", "9"), 0, 1, false}, {"-NOPERM no", 0, 1, true}, {"-ERR unknown command", 0, 1, true},
	} {
		reply.Store(step.reply)
		c.checkEviction()
		if len(c.Problems()) != step.problems || strings.Count(log.String(), "\n") != step.warnings || c.health.noInfo.Swap(false) != step.givesUp {
			t.Errorf("%+v: got %v and the log %s", step, c.Problems(), log.String())
		}
	}
}

func TestClusterWithoutSlots(t *testing.T) {
	noSlots := errors.New("no slots")
	r := redis.NewClusterClient(&redis.ClusterOptions{
		Dialer:       pipeDialer(func(string) string { return "+PONG" }),
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, noSlots },
	})
	defer r.Close()
	c := adapt(t, r).(*cluster)
	_, evalErr := c.Eval(t.Context(), "", []string{"k"}, nil)
	if err := c.Ping(t.Context()); !errors.Is(err, noSlots) || !errors.Is(evalErr, noSlots) || c.Shard("k") != "" || c.ShardFailed("k") {
		t.Errorf("got %v, %v and the shard %q", err, evalErr, c.Shard("k"))
	}
	c.guard.reloads.Store(maxReloads)
	if c.reload(); c.guard.reloads.Load() != maxReloads {
		t.Errorf("got %d reloads at once", c.guard.reloads.Load())
	}
}

func TestPingOfASilentCluster(t *testing.T) {
	r := redis.NewClusterClient(&redis.ClusterOptions{
		Protocol: 2, Dialer: pipeDialer(func(string) string { return "" }),
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: "primary:1"}}}}, nil
		},
	})
	defer r.Close()
	c := adapt(t, r).(*cluster)
	if err := c.load(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err, ok := errors.AsType[*stint.StoreError](c.Ping(ctx)); !ok || err.Cause != stint.CauseTimeout {
		t.Errorf("got %v, want a timeout", err)
	}
	if c.Shard("k") != "primary:1" || c.ShardFailed("k") {
		t.Errorf("the failure of the only shard, %q, is partial", c.Shard("k"))
	}
	awaitRedis(t, "the silent shard to be marked down", func() bool { return c.down(c.primary("k")) != nil })
	if err, ok := errors.AsType[*stint.StoreError](c.Ping(t.Context())); !ok || err.Cause != stint.CauseDown {
		t.Errorf("got %v, want no available primary", err)
	}
}
