package replica

import (
	"testing"

	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/window"
)

// orderPair is two nodes without repair. Its methods act on one key of the first.
type orderPair struct {
	*crowd
	limits []*table.Limit
	mark   table.Row // of the last take or hold
	holds  []uint64  // unsettled, oldest first
}

const (
	orderedKey    = 1
	orderedPeriod = 10 * second
)

var orderedLog = table.Def{Kind: table.Log, Log: window.NewLog(100, orderedPeriod), Shared: true}

func newOrderPair(t *testing.T, def table.Def) *orderPair {
	p := &orderPair{crowd: crowdOf(t, 2)}
	for _, n := range p.nodes {
		n.cfg.SkipRepair = true
		p.limits = append(p.limits, p.define(n, "api", def, "100"))
	}
	p.run(second/2 + 10*ms) // until just after a periodic flush
	return p
}

func (p *orderPair) take(events int64) {
	p.nodes[0].table.Take(p.limits[0], orderedKey, p.now, events)
	p.mark = p.limits[0].MarkFor(orderedKey, p.now)
}

func (p *orderPair) refund(events int64) {
	p.nodes[0].table.Refund(p.limits[0], orderedKey, p.now, events, p.mark)
}

func (p *orderPair) hold(events int64) {
	n, l := p.nodes[0], p.limits[0]
	n.table.Hold(l, orderedKey, p.now, events)
	p.mark = l.MarkFor(orderedKey, p.now)
	id := n.NewHoldID(l)
	if err := n.RecordHold(p.now, l, orderedKey, id, events, p.mark, p.now+hour); err != nil {
		p.Fatal(err)
	}
	p.holds = append(p.holds, id)
}

// settle settles the oldest hold.
func (p *orderPair) settle(actual int64) {
	if err := p.nodes[0].Settle(p.now, p.nodes[0].id, p.holds[0], actual); err != nil {
		p.Fatal(err)
	}
	p.holds = p.holds[1:]
}

// checkSameUsage compares the nodes' usage, now and as the events expire.
func (p *orderPair) checkSameUsage() {
	p.run(second / 2)
	for seconds := range orderedPeriod / second {
		origin, _ := p.nodes[0].table.Used(p.limits[0], orderedKey, p.now)
		peer, _ := p.nodes[1].table.Used(p.limits[1], orderedKey, p.now)
		if origin != peer {
			p.Fatalf("after %d.5 s, the origin has %d used and its peer %d", seconds, origin, peer)
		}
		p.run(second)
	}
}

// A peer applies a batch by kind of update. Each script leaves it with other usage than the origin's,
// unless the origin flushes or ends its batch in between.
func TestPeerAppliesHoldsAndRefundsInOrder(t *testing.T) {
	for name, test := range map[string]struct {
		def    table.Def
		script func(*orderPair)
	}{
		"hold after a refund": {orderedLog, func(p *orderPair) { // see flushLogRefunds
			p.take(5)
			p.run(second)
			p.hold(5)
			p.refund(10)
			p.hold(5)
		}},
		"hold after a settlement that finds no usage": {perHour(100), func(p *orderPair) { // see flushForSettlement
			p.hold(10)
			p.refund(10)
			p.settle(0)
			p.hold(10)
		}},
		"refund after a hold": {orderedLog, func(p *orderPair) { // see sendHoldsFirst
			p.take(5)
			p.run(second)
			p.hold(10)
			p.refund(5)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newOrderPair(t, test.def)
			test.script(p)
			p.checkSameUsage()
		})
	}
}
