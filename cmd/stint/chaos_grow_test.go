//go:build unix

package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
)

// All nodes are replaced one by one under load, with keys near their limit of 1,000 an hour.
// They allow at most 1,000, plus the refill and the overshoot bound.
func TestChaosReplace(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const bucket = "1000/h"
	nodes := testkit.Size(3, 5, 5)
	a := startFleet(t, nil, nodes, "--limit", "bucket="+bucket, "--limit", "window=1000/"+window(20*time.Minute)+" algorithm=fixed-window")
	b := fleet.NewHistory(fleet.Key{Limit: "bucket", Key: "k"})
	w := fleet.NewHistory(fleet.Key{Limit: "window", Key: "k"})
	loads := []*fleet.Load{{History: b, Keys: []int{0}, Rate: 20}, {History: w, Keys: []int{0}, Rate: 20}}
	for _, l := range loads {
		defer l.Stop()
		for _, n := range a.Nodes() {
			l.Take(n, 0, int64(950/nodes))
		}
		a.settle(20 * time.Second)
		l.Attach(a.Nodes()...)
	}
	watch := a.Watch()
	defer watch.Stop()

	for _, old := range a.Nodes() {
		for _, l := range loads {
			l.Detach(old)
		}
		if err := a.Terminate(old); err != nil {
			t.Errorf("%s: %v", old.Name, err)
		}
		n := a.start(old.Slot)
		testkit.Eventually(t, 20*time.Second, n.Name+" is ready", n.Ready)
		for _, l := range loads {
			l.Attach(n)
		}
		time.Sleep(testkit.Size(300*time.Millisecond, 300*time.Millisecond, 3*time.Second))
	}
	for _, l := range loads {
		testkit.Eventually(t, time.Minute, "the limit is reached", func() bool { return l.History.Totals()[fleet.Refused] > 0 })
		l.Stop()
	}
	a.settle(20 * time.Second)

	seen := watch.Worst()
	if r := judge(t, b, bucket, seen); r.Broken || r.Failed > 0 || r.Admitted < 1000 {
		t.Errorf("%d admitted, %d failed (%v), %.1f beyond the bound", r.Admitted, r.Failed, b.Fault(), r.Beyond)
	}
	// A window that does not end is a bucket of which next to nothing comes back.
	if r := judge(t, w, "1000/10000h", seen); r.Broken || r.Failed > 0 || r.Admitted < 1000 {
		t.Errorf("of the window %d admitted, %d failed (%v), %.1f beyond the bound", r.Admitted, r.Failed, w.Fault(), r.Beyond)
	}
}

// A cluster of three grows while each node receives several times the limit. The allowed rate
// stays at the limit.
func TestChaosGrow(t *testing.T) {
	t.Parallel()
	limit := fmt.Sprintf("%d/s burst=100", testkit.Size(10, 100, 100))
	slots := testkit.Size(5, 10, 10)
	a := startFleet(t, nil, 3, "--limit", "flood="+limit)
	b := fleet.NewHistory(fleet.Key{Limit: "flood", Key: "k"})
	flood := &fleet.Load{History: b, Keys: []int{0}, Rate: 60, Clients: 2}
	defer flood.Stop()
	watch := a.Watch()
	defer watch.Stop()
	flood.Attach(a.Nodes()...)
	pause := testkit.Size(200*time.Millisecond, 200*time.Millisecond, 3*time.Second)
	for slot := 4; slot <= slots; slot++ {
		time.Sleep(pause)
		n := a.start(slot)
		testkit.Eventually(t, 20*time.Second, n.Name+" is ready", n.Ready)
		flood.Attach(n)
	}
	time.Sleep(pause)
	testkit.Eventually(t, time.Minute, "demand exceeds the limit", func() bool { return b.Totals()[fleet.Refused] >= 100 })
	flood.Stop()
	if r := judge(t, b, limit, watch.Worst()); r.Broken || r.Failed > 0 || r.Admitted < 100 || r.Refused < 100 {
		t.Errorf("%d admitted, %d refused, %d failed (%v), %.1f beyond the bound", r.Admitted, r.Refused, r.Failed, b.Fault(), r.Beyond)
	}
}
