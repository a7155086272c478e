package replica

import (
	"slices"
	"testing"

	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/window"
)

func fixedWindow(events, per int64) table.Def {
	return table.Def{Kind: table.Window, Window: window.NewFixed(events, per), Shared: true}
}

func slidingWindow(events int64) table.Def {
	return table.Def{Kind: table.Window, Window: window.NewSliding(events, hour), Shared: true}
}

func slidingLog(events int64) table.Def {
	return table.Def{Kind: table.Log, Log: window.NewLog(events, hour), Shared: true}
}

func unshared(d table.Def) table.Def {
	d.Shared = false
	return d
}

const testKey = 1

// lone is one node with a limit of 100/h. Its methods act on testKey.
type lone struct {
	*crowd
	n *node
	l *table.Limit
}

func newLone(t *testing.T) *lone { return loneIn(&crowd{TB: t, now: hour}) }

func loneIn(c *crowd) *lone {
	n := c.add(table.Config{Now: func() int64 { return c.now }})
	n.Bootstrap(c.now)
	return &lone{c, n, c.everywhere("api", 100)[0]}
}

func (x *lone) override(y Layer, rate string, until int64) {
	x.Helper()
	if err := x.n.SetOverride(x.now, y, x.l, testKey, "ann", rate, until); err != nil {
		x.Fatal(err)
	}
}

func (x *lone) take(events int64) { x.n.table.Take(x.l, testKey, x.now, events) }

func (x *lone) hold(events int64) *holdState {
	x.Helper()
	return x.holdUntil(events, x.now+hour)
}

func (x *lone) wantUsed(want int64) {
	x.Helper()
	if got := x.n.table.KeptUsage(x.l, testKey, x.now); got != want {
		x.Errorf("%d used, want %d", got, want)
	}
}

func (x *lone) wantBurst(want int64) {
	x.Helper()
	if got := x.l.DefFor(testKey, x.now).Bucket.Burst(); got != want {
		x.Errorf("the burst is %d, want %d", got, want)
	}
}

func (x *lone) key() keyID { return keyID{x.l.ID(), testKey} }

// use makes x act on a second limit, which has had no other definition.
func (x *lone) use(def table.Def) {
	x.n.cfg.Parse = func(text string) table.Def {
		if text == "second" {
			return def
		}
		return parse(text)
	}
	x.l = x.define(x.n, "second", def, "second")
}

// redefine changes the limit that x has started with.
func (x *lone) redefine(def table.Def, text string) { x.define(x.n, "api", def, text) }

func (x *lone) holdUntil(events, until int64) *holdState {
	x.Helper()
	x.n.table.Hold(x.l, testKey, x.now, events)
	id := x.n.NewHoldID(x.l)
	if err := x.n.RecordHold(x.now, x.l, testKey, id, events, x.l.MarkFor(testKey, x.now), until); err != nil {
		x.Fatal(err)
	}
	return x.n.holds[holdID{x.n.id, id}]
}

func (x *lone) settle(h *holdState, actual int64) {
	x.Helper()
	if err := x.n.Settle(x.now, h.record.Maker, h.record.ID, actual); err != nil {
		x.Fatal(err)
	}
}

func (x *lone) wantHeld(want int64) {
	x.Helper()
	if got := x.n.Held(x.l, testKey); got != want {
		x.Errorf("%d events are held, want %d", got, want)
	}
}

func (x *lone) wantHistoryOf(donor *lone) {
	x.Helper()
	sameDef := func(a, b table.Change) bool { return a.Def == b.Def }
	if got, want := x.l.History(), donor.l.History(); !slices.EqualFunc(got, want, sameDef) {
		x.Errorf("the history has %d changes and differs from the donor's %d", len(got), len(want))
	}
}
