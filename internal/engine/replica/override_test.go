package replica

import (
	"testing"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

const testKey = 1

// lone is one node with a limit of 100/h. Its methods act on testKey.
type lone struct {
	*crowd
	n *node
	l *table.Limit
}

func newLone(t *testing.T) *lone {
	c := &crowd{TB: t, now: hour}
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
	x.n.table.Hold(x.l, testKey, x.now, events)
	id := x.n.NewHoldID(x.l)
	if err := x.n.RecordHold(x.now, x.l, testKey, id, events, x.l.MarkFor(testKey, x.now), x.now+hour); err != nil {
		x.Fatal(err)
	}
	return x.n.holds[holdID{x.n.id, id}]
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

func TestLatestLayer(t *testing.T) {
	rate := new(gossip.Rate)
	set := func(at uint64, until int64) *gossip.Override {
		return &gossip.Override{Rate: rate, Version: at, Until: until}
	}
	removed := func(at int64) *gossip.Override { return &gossip.Override{Version: uint64(at), Until: at} }
	plan, temporary := set(9, gossip.Permanent), set(10, 13)
	for name, c := range map[string]struct {
		regular, temporary *gossip.Override
		wall               int64
		want               layerChoice
	}{
		"active":                    {plan, temporary, 12, temporaryLayer},
		"just ended":                {plan, temporary, 13, resumedLayer},
		"removed by a faster clock": {plan, removed(13), 12, resumedLayer},
		"no plan":                   {nil, temporary, 14, temporaryLayer},
		"plan ended with it":        {set(9, 13), temporary, 14, temporaryLayer},
		"plan ended after it":       {set(9, 14), temporary, 15, resumedLayer},
		"plan set at its end":       {set(13, gossip.Permanent), temporary, 14, regularLayer},
		"plan removed after it":     {removed(14), temporary, 15, regularLayer},
		"plan expired after it":     {&gossip.Override{Version: 9, Until: 14}, temporary, 15, regularLayer},
	} {
		if got := latestLayer(c.regular, c.temporary, c.wall); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestPlanResumesAfterTemporaryOverride(t *testing.T) {
	x := newLone(t)
	end := x.n.table.Wall(x.now + second)
	x.override(Temporary, "1000/h", end)
	x.override(Regular, "500/h", gossip.Permanent)
	x.wantBurst(1000)
	x.take(400)
	x.now += 2 * second
	x.wantBurst(500)
	x.wantUsed(400) // the limit's 100/h has not capped it
	o, resumed := x.n.OverrideAt(x.now, x.l, testKey)
	if !resumed || int64(o.Version) != end || int64(x.n.Override(x.l, testKey).Version) == end {
		t.Errorf("got %+v, resumed: %v; want a copy of the plan from %d", o, resumed, end)
	}
	x.n.RemoveOverride(x.now, Regular, x.l, testKey)
	x.wantBurst(100)
}

func TestOverrideOfIdleKeyIsNotedForItsHolds(t *testing.T) {
	x := newLone(t)
	x.hold(0)
	x.override(Regular, "500/h", gossip.Permanent)
	if got, want := x.l.LastChange(testKey, x.now), (table.Change{Def: perHour(100), At: x.now}); got != want {
		t.Errorf("the last change is %+v, want %+v", got, want)
	}
}

func TestOrderLayersByVersion(t *testing.T) {
	first := &gossip.Override{Limit: 1, Hash: 1, Version: 5}
	for name, c := range map[string]struct {
		next    gossip.Override
		swapped bool
	}{
		"other layer, older": {gossip.Override{Limit: 2, Hash: 1, Version: 4}, true},
		"other layer, equal": {gossip.Override{Limit: 2, Hash: 1, Version: 5}, false},
		"same layer":         {gossip.Override{Limit: 1, Hash: 1, Version: 4}, false},
		"other key":          {gossip.Override{Limit: 2, Hash: 2, Version: 4}, false},
	} {
		list := []*gossip.Override{first, &c.next}
		orderLayersByVersion(list)
		if swapped := list[1] == first; swapped != c.swapped {
			t.Errorf("%s: swapped: %v", name, swapped)
		}
	}
}

// The table resumes a plan without the engine, so the retention must cover it while it is still hidden.
func TestHiddenPlanExtendsRetention(t *testing.T) {
	x := newLone(t)
	x.override(Temporary, "blocked", x.n.table.Wall(x.now+second))
	x.n.maxRetention = 0 // all rates in these tests have the same retention
	x.override(Regular, "500/h", gossip.Permanent)
	if plan := perHour(500); x.n.maxRetention != retention(&plan) {
		t.Errorf("got a retention of %d, want %d", x.n.maxRetention, retention(&plan))
	}
}
