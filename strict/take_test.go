package strict

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

var algorithms = []stint.Algorithm{stint.TokenBucket, stint.LeakyBucket, stint.FixedWindow, stint.SlidingWindow, stint.SlidingLog}

// TestExactly: of a thousand takes as fast as they go exactly as many pass as the limit has.
func TestExactly(t *testing.T) {
	r := redistest.Start(t)
	s := open(t, r, nil)
	for _, a := range algorithms {
		testkit.AwaitWindow(24*time.Hour, 10*time.Second)
		l := stint.PerDay(100).WithAlgorithm(a).WithName(a.String())
		passed := 0
		for range 150 {
			d := take(t, s, "ann", l, 1)
			if d.OK {
				passed++
			}
			if d.OK != (d.RetryAfter == 0) || d.Remaining != int64(max(100-passed, 0)) || d.Source != stint.SourceStrict || d.Limit != l.Name {
				t.Fatalf("%v: got %+v after %d", a, d, passed)
			}
		}
		if passed != 100 {
			t.Errorf("%v: got %d passed of 100", a, passed)
		}
	}
	noneWithoutTTL(t, r)
}

// TestRetryAfter: waiting exactly so long is enough, and a microsecond less is not.
func TestRetryAfter(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	t.Run("quick", func(t *testing.T) { retryAfter(t, s, c) })
	r.Do("FLUSHALL")
	defer slowly(s)()
	t.Run("slow", func(t *testing.T) { retryAfter(t, s, c) })
}

func retryAfter(t *testing.T, s *Store, c *clock) {
	for _, a := range algorithms {
		for _, events := range []int64{1, 3, 7, 1_000_003} {
			l := stint.Limit{Events: events, Per: 10 * time.Second, Algorithm: a}
			now := int64(1_700_000_003_000_000)
			c.set(now)
			key := t.Name()
			if d := take(t, s, key, l, events); !d.OK || d.Remaining != 0 {
				t.Fatalf("%v: got %+v", l, d)
			}
			c.set(now + 1_234_567)
			d := take(t, s, key, l, max(events/3, 1))
			if d.OK {
				continue
			}
			wait := d.RetryAfter.Microseconds()
			if d.RetryAfter%time.Microsecond != 0 || wait < 1 {
				t.Errorf("%v: got a wait of %v", l, d.RetryAfter)
			}
			c.set(now + 1_234_567 + wait - 1)
			if take(t, s, key, l, max(events/3, 1)).OK {
				t.Errorf("%v: passed a microsecond before %v", l, d.RetryAfter)
			}
			c.set(now + 1_234_567 + wait)
			if d := take(t, s, key, l, max(events/3, 1)); !d.OK {
				t.Errorf("%v: got %+v after the wait", l, d)
			}
		}
	}
}
