package main

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/arrivals"
)

// A scenario is which takes come when and where, of one limit.
type scenario struct {
	name  string
	nodes int
	limit *stint.Limit
	keys  int // 0: one
	asks  []ask
	warm  time.Duration // what comes before does not count as admitted or refused
	even  bool          // all nodes get the same load, so their shares are compared

	only string // contestant; "": all
	// meanwhile changes the cluster while it is asked; what it is to change to is in asks.
	meanwhile func(ctx context.Context, c cluster) error
}

type ask struct {
	at   time.Duration
	node int
}

// suits says whether a contestant has a part in it.
func (s *scenario) suits(name string) bool { return s.only == "" || s.only == name }

// evenly makes so many asks a second; node says where ask i goes, below 0: nowhere.
func evenly(rate int, lasts time.Duration, node func(i int, at time.Duration) int) (asks []ask) {
	for i := range int(float64(rate) * lasts.Seconds()) {
		at := time.Duration(i) * time.Second / time.Duration(rate)
		if n := node(i, at); n >= 0 {
			asks = append(asks, ask{at, n})
		}
	}
	return asks
}

const (
	overload = 3000                   // asks a second that the limits of 1000/s get
	warm     = 600 * time.Millisecond // after which their burst is used up

	period = 500 * time.Millisecond // of on and off: a third of it on
	stay   = 400 * time.Millisecond // of the hot node where it is
)

// scenarios are those of a cluster of so many nodes, in their order: the last may change it.
func scenarios(nodes int, lasts time.Duration) []scenario {
	inTurn := func(i int, _ time.Duration) int { return i % nodes }
	skewed := arrivals.Plan{Servers: nodes, Pattern: arrivals.Pattern{Skew: 0.9}}
	nine := func(i int, _ time.Duration) int { return skewed.Server(i) }
	all := []scenario{
		{name: "steady-even", even: true, limit: &steady, asks: evenly(overload, warm+lasts, inTurn), warm: warm},
		{name: "steady-skew", limit: &steady, asks: evenly(overload, warm+lasts, nine), warm: warm},
		{name: "burst", limit: &struck, asks: atOnce(nodes, int(struck.Events))},
	}
	for _, l := range []*stint.Limit{&fixed, &sliding} {
		all = append(all,
			scenario{name: "steady-even-" + l.Name, even: true, limit: l, asks: evenly(overload, warm+lasts, inTurn), warm: warm, only: "stint"},
			scenario{name: "steady-skew-" + l.Name, limit: l, asks: evenly(overload, warm+lasts, nine), warm: warm, only: "stint"},
		)
	}
	switch nodes {
	case 3:
		all = append(all, scaleOut(nodes, 5, 2*lasts))
	case 5:
		all = append(all,
			scenario{name: "on-off", limit: &steady, asks: evenly(2*overload, warm+lasts, func(i int, at time.Duration) int {
				if at%period >= period/3 {
					return -1
				}
				return i % nodes
			})},
			scenario{name: "hot-node-moves", limit: &steady, asks: evenly(overload, warm+lasts, func(i int, at time.Duration) int {
				return (skewed.Server(i) + int(at/stay)) % nodes
			})},
			scenario{name: "small-limit", limit: &small, keys: 50, asks: evenly(500, 2*lasts, inTurn)},
			killed(nodes, 2*lasts),
		)
	}
	for i := range all {
		all[i].nodes = nodes
		all[i].name += fmt.Sprint("/n=", nodes)
	}
	return all
}

// atOnce strikes every node with so many asks at one instant.
func atOnce(nodes, times int) (asks []ask) {
	for i := range nodes * times {
		asks = append(asks, ask{0, i % nodes})
	}
	return asks
}

// scaleOut starts more nodes under load; they are asked from half-time on.
func scaleOut(from, to int, lasts time.Duration) scenario {
	return scenario{
		name: "scale-out", limit: &steady,
		asks: evenly(overload, lasts, func(i int, at time.Duration) int {
			if at < lasts/2 {
				return i % from
			}
			return i % to
		}),
		meanwhile: func(ctx context.Context, c cluster) error { return c.grow(ctx, to) },
	}
}

// killed ends the first node at half-time. Its clients ask the others from then on.
func killed(nodes int, lasts time.Duration) scenario {
	return scenario{
		name: "node-killed", limit: &steady,
		asks: evenly(overload, lasts, func(i int, at time.Duration) int {
			if at < lasts/2 {
				return i % nodes
			}
			return 1 + i%(nodes-1)
		}),
		meanwhile: func(ctx context.Context, c cluster) error {
			select {
			case <-time.After(lasts / 2):
				c.kill(0)
			case <-ctx.Done():
			}
			return nil
		},
	}
}
