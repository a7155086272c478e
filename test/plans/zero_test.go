package plans_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// zeroPlans are the ways to write a plan of zero.
var zeroPlans = map[string]stint.Limit{
	"Blocked":            stint.Blocked(),
	"per day":            stint.PerDay(0),
	"with a burst":       stint.PerMinute(0).WithBurst(500),
	"with an algorithm":  stint.PerHour(0).WithAlgorithm(stint.SlidingLog),
	"with a zone":        {Per: 24 * time.Hour, Zone: "Europe/Paris"},
	"with a calendar":    stint.PerDay(0).WithCalendar(stint.CalendarDay, "UTC"),
	"only a day":         {Calendar: stint.CalendarDay},
	"only a week":        {Calendar: stint.CalendarWeek, Zone: "Europe/Paris"},
	"only a month":       perMonth(0, 0),
	"with a billing day": perMonth(0, 15),
	"no slots":           stint.Concurrent(0),
}

// sendOnPlan sends n requests of a customer to the nodes in turn, and returns how many were allowed.
func (c *trio) sendOnPlan(source string, l, plan stint.Limit, customer string, n int) (allowed int, errs error) {
	var takers []taker
	for _, node := range c.nodes {
		take, err := planSources[source](node, l, plan)
		c.must(err)
		takers = append(takers, take)
	}
	for i := range n {
		d, err := takers[i%3](customer)
		if d.OK {
			allowed++
		}
		errs = errors.Join(errs, err)
	}
	return allowed, errs
}

// A plan of zero denies a known and a new customer, keeps the usage, and is written only once.
func TestEverySpellingOfZeroSuspends(t *testing.T) {
	for _, s := range slices.Concat(setups, []setup{{"local", stint.Local, true}}) {
		for source := range planSources {
			t.Run(s.name+"/"+source, func(t *testing.T) {
				redis := redisFor(t, s)
				for name, zero := range zeroPlans {
					t.Run(name, func(t *testing.T) {
						(&trio{setup: s, redis: redis, maxOverrides: 2}).run(t, func(c *trio) { c.testSuspension(source, zero) })
					})
				}
			})
		}
	}
}

func (c *trio) testSuspension(source string, zero stint.Limit) {
	l, paid := perMonth(10, 0).WithName("budget").WithMode(c.mode), perMonth(12, 0)
	limiters := c.limiters(l)
	expect := func(customer string, plan stint.Limit, n, want int) {
		c.Helper()
		if got, err := c.sendOnPlan(source, l, plan, customer, n); got != want || err != nil {
			c.Errorf("%s got %d of %d requests under %v, want %d; error: %v", customer, got, n, plan, want, err)
		}
	}

	expect("known", paid, 6, 6)
	c.Sync()
	expect("known", zero, 6, 0)
	expect("new", zero, 6, 0)
	c.Sync()

	start := time.Now()
	_, before, _ := limiters[0].RegularOverride("known")
	expect("known", zero, 30, 0)
	if _, after, _ := limiters[0].RegularOverride("known"); !after.Equal(before) {
		c.Error("a repeated suspension was written again")
	}
	if waited := time.Since(start); waited > 0 && c.mode != stint.Strict {
		c.Errorf("a suspended customer's requests waited %v for other nodes", waited)
	}
	for _, node := range c.nodes {
		for _, p := range node.Problems() {
			if p.Kind == stint.ProblemMistake {
				c.Errorf("a node lists %+v", p)
			}
		}
	}

	// The two overrides have filled the table. SetOverride must say so, whereas the middleware denies by itself.
	got, err := c.sendOnPlan(source, l, zero, "late", 6)
	if got != 0 || errors.Is(err, stint.ErrTooManyOverrides) != (source == "SetOverride") {
		c.Errorf("with a full table, %d requests were allowed; error: %v", got, err)
	}
	c.expectAllowed(limiters, "bystander", 6, 6)

	expect("known", paid, 3, 3)
	c.Sync()
	used := int64(9)
	if c.mode == stint.Local {
		used /= 3
	}
	c.CheckRemaining(paid.Events-used, "known", l, c.nodes...)
}
