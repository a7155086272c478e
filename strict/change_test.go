package strict_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestPeriodChange covers what the property test does not: records that expire, stores without a
// node, and nodes that disagree.
func TestPeriodChange(t *testing.T) {
	testkit.Long(t)
	server := redistest.Start(t)
	c := virtualClient{server.Addr(), true}
	run := func(name string, f func(t *testing.T, short, long stint.Limit)) {
		for _, a := range takertest.Algorithms {
			server.Ask("FLUSHALL")
			t.Run(name+"/"+a.String(), func(t *testing.T) {
				short := stint.PerSecond(10).WithName("api").WithAlgorithm(a).WithMode(stint.Strict)
				long := short
				long.Per = 24 * time.Hour
				testkit.Bubble(t, func(t *testing.T) { f(t, short, long) })
			})
		}
	}
	leaves := func(t *testing.T, taker stint.Taker, l stint.Limit, n, want int64) stint.Decision {
		t.Helper()
		d, err := taker.Take(bg, key, l, n)
		if err != nil || d.Remaining != want || d.Source != stint.SourceStrict {
			t.Fatalf("%v: take of %d: got %+v, %v, want %d remaining", l, n, d, err, want)
		}
		return d
	}
	run("shorter", func(t *testing.T, short, long stint.Limit) {
		s := c.store(t, "")
		leaves(t, s, long, 10, 0)
		time.Sleep(leaves(t, s, short, 10, 0).RetryAfter)
		leaves(t, s, short, 1, 9)
	})
	run("longer", func(t *testing.T, short, long stint.Limit) {
		s := c.store(t, "")
		leaves(t, s, short, 10, 0)
		leaves(t, s, long, 1, 0)
		time.Sleep(5 * time.Second)
		leaves(t, s, long, 1, 0)
	})
	for name, first := range map[string]func(*testing.T, *stint.Limiter, *stint.Hold) (left int64){
		"take": func(*testing.T, *stint.Limiter, *stint.Hold) int64 { return 2 },
		"unban": func(t *testing.T, l *stint.Limiter, _ *stint.Hold) int64 {
			noError(t, l.Unban(bg, key))
			return 2
		},
		"return": func(t *testing.T, l *stint.Limiter, _ *stint.Hold) int64 {
			_, err := l.Return(bg, key, 3)
			noError(t, err)
			return 5
		},
		"settle": func(t *testing.T, _ *stint.Limiter, h *stint.Hold) int64 {
			noError(t, h.Settle(bg, 9))
			return 1
		},
	} {
		run("idle until "+name, func(t *testing.T, short, long stint.Limit) {
			node := c.node(t, "")
			var h *stint.Hold
			if name == "settle" {
				var err error
				h, err = node.Hold(bg, key, short, 8, time.Hour)
				noError(t, err)
			} else {
				leaves(t, node, short, 8, 2)
			}
			l := node.Limiter(long)
			time.Sleep(time.Minute)
			leaves(t, node, long, 0, first(t, l, h))
		})
	}
	run("rollout", func(t *testing.T, short, long stint.Limit) {
		old, updated := c.node(t, ""), c.node(t, "")
		noError(t, updated.SetLimit(long))
		noError(t, updated.SetLimit(short))
		time.Sleep(time.Minute)
		for left := int64(10); left > 0; left -= 2 {
			leaves(t, old, long, 1, left-1)
			leaves(t, updated, short, 1, left-2)
		}
	})
}
