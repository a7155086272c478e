package gossip

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// After an idle period, the first batches are sent a quarter of the batch interval apart. Later ones are sent
// once per interval.
func TestPace(t *testing.T) {
	const interval, begin = 8, 1000
	var p Pace
	if due := p.Due(interval); due > 0 {
		t.Errorf("the first batch is due at %d, want at once", due)
	}

	sentAt, now := []int64{}, int64(begin)
	for range 10 {
		now = max(now, p.Due(interval))
		p.Mark(now, interval)
		sentAt = append(sentAt, now-begin)
	}
	for i, want := range []int64{0, 2, 4, 6, 8, 16, 24, 32, 40, 48} {
		if sentAt[i] != want {
			t.Fatalf("sent at %d, want 0 2 4 6 8, then one every %d", sentAt, interval)
		}
	}
}

// After any send, even an early one, the next is due in a quarter of the batch interval to a whole one.
// Batches that are sent when due average one per interval.
func TestPaceLaws(t *testing.T) {
	w := newSeededWorld(t, testkit.Seed(t))
	for range 200 {
		interval, now := 4+w.rand.Int64N(1000), w.rand.Int64N(1000)
		var p Pace
		for range 100 {
			if w.rand.IntN(3) > 0 {
				now += w.rand.Int64N(3 * interval)
			}
			p.Mark(now, interval)
			if due := p.Due(interval); due > now+interval || due < now+interval/4 {
				t.Fatalf("interval %d: sent at %d, the next is due at %d; want a quarter to a whole interval later", interval, now, due)
			}
		}

		begin, n := now, int64(0)
		for ; now < begin+100*interval; n++ {
			now = max(now, p.Due(interval))
			p.Mark(now, interval)
		}
		if n > 100+paceCredit+2 {
			t.Errorf("interval %d: got %d batches in 100 intervals, want at most %d", interval, n, 100+paceCredit+2)
		}
	}
}
