package replica

import (
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// watchedComparer lets a test act around each reconciliation of whole chunks.
type watchedComparer struct {
	*comparer
	before, after func(*gossip.Comparison)
}

func (w watchedComparer) Reconcile(now int64, c *gossip.Comparison) (gossip.Outcome, error) {
	if c.Whole {
		w.before(c)
		defer w.after(c)
	}
	return w.comparer.Reconcile(now, c)
}

// A node doubts its count of 30, so a peer's count of 0 wins. It must not win with a snapshot that was
// requested before the key's override or its limit changed. Either change alone is enough.
func TestChangeDuringComparisonOutdatesKey(t *testing.T) {
	const hash = 1
	override := func(c *crowd, l *table.Limit, events int64) {
		c.nodes[0].table.SetOverride(l, hash, c.now, perHour(events), bucket.Never)
	}
	for name, test := range map[string]struct {
		change   func(c *crowd, l *table.Limit)
		peerWins bool
		wantUsed int64
	}{
		"nothing":  {func(*crowd, *table.Limit) {}, true, 0},
		"override": {func(c *crowd, l *table.Limit) { override(c, l, 300) }, false, 30},
		"limit":    {func(c *crowd, _ *table.Limit) { c.everywhere("api", 50) }, false, 30},
	} {
		t.Run(name, func(t *testing.T) {
			c := &crowd{TB: t, now: second, delay: ms}
			c.table.Now = func() int64 { return c.now }
			c.meet(2)
			n, l := c.nodes[0], c.everywhere("api", 100)[0]
			n.cfg.SkipRepair = true           // the test drives it
			override(c, l, 200)               // so that a change of the limit is not also one of the key
			n.table.Take(l, hash+1, c.now, 1) // so that the snapshot has the limit's definition
			c.run(second)
			n.ledger.Doubt(c.now, c.nodes[1].id, hash, ms, false)

			compared := false
			w := watchedComparer{comparer: &n.comparer}
			w.before = func(*gossip.Comparison) {
				n.table.Charge(l, hash, c.now, table.Row{N: 30, Start: c.now}, 0) // too late for the peer to copy it
				test.change(c, l)
			}
			w.after = func(comparison *gossip.Comparison) {
				compared = true
				used, _ := n.table.Used(l, hash, c.now)
				if peerWins := comparison.Resolve(hash) == gossip.TakePeer; peerWins != test.peerWins || used != test.wantUsed {
					t.Errorf("the peer wins: %v, with %d used; want %v, with %d", peerWins, used, test.peerWins, test.wantUsed)
				}
			}
			for deadline := c.now + 10*second; !compared; c.run(ms) {
				if c.now > deadline {
					t.Fatal("the key was not compared")
				}
				n.ledger.Repair(c.now, w)
				n.processOutput(c.now)
			}
		})
	}
}
