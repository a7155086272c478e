package replica

import (
	"testing"

	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/window"
)

func TestRecordedMarkApplies(t *testing.T) {
	for name, c := range map[string]struct {
		facts markFacts
		want  bool
	}{
		"made after the change":   {markFacts{changedAt: 49, madeAt: 50, countsAt: 50, seenAt: 50, sync: 10}, true},
		"seen at the change":      {markFacts{changedAt: 50, madeAt: 50, countsAt: 50, seenAt: 50}, false},
		"moved":                   {markFacts{changedAt: 51, madeAt: 50, countsAt: 51, seenAt: 52}, false},
		"window, a sync after":    {markFacts{changedAt: 40, madeAt: 50, countsAt: 50, seenAt: 50, sync: 10, inWindow: true}, false},
		"window, later than that": {markFacts{changedAt: 39, madeAt: 50, countsAt: 50, seenAt: 50, sync: 10, inWindow: true}, true},
	} {
		if got := recordedMarkApplies(c.facts); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestHoldMarkFollowsChangeOfWindow(t *testing.T) {
	x := newLone(t)
	fixed := func(per int64) table.Def {
		return table.Def{Kind: table.Window, Window: window.NewFixed(100, per), Shared: true}
	}
	x.l = x.define(x.n, "quota", fixed(hour), "hourly")
	x.now += 5 * second
	h := x.hold(10)
	if got := x.n.madeAt(h); got != x.now {
		t.Errorf("made at %d, want %d", got, x.now)
	}
	if got := x.n.holdMark(x.now, x.l, h).Per; got != hour {
		t.Errorf("the window lasts %d ns, want an hour", got)
	}
	x.now += second
	x.define(x.n, "quota", fixed(60*second), "by the minute")
	if got := x.n.holdMark(x.now, x.l, h).Per; got != 60*second {
		t.Errorf("the window lasts %d ns, want a minute", got)
	}
}

func TestRefundShortensOnlyLaterHoldsQueue(t *testing.T) {
	for _, apart := range []int64{0, 1} {
		x := newLone(t)
		x.take(10)
		var holds []*holdState
		for range 3 {
			holds = append(holds, x.hold(20))
			x.now += apart
		}
		x.n.noteRefund(holds[1], 5)
		for i, want := range []int64{10, 30, 45} {
			if got := x.n.usageAhead(holds[i]); got != want {
				t.Errorf("%d ns apart: hold %d has %d ahead, want %d", apart, i, got, want)
			}
		}
	}
}

// A peer applies the second hold before the refund that preceded it.
func TestPeerPlacesHoldAfterRefund(t *testing.T) {
	p := newOrderPair(t, perHour(100))
	p.hold(80)
	p.run(second)
	p.nodes[0].ledger.EndBatch()
	p.settle(30)
	p.hold(10)
	p.run(second)
	for _, n := range p.nodes {
		if got := n.usageAhead(n.holds[holdID{1, p.holds[0]}]); got != 30 {
			t.Errorf("n%d has %d ahead, want 30", n.id, got)
		}
	}
}
