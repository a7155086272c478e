package main

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/stinttest"
)

// onCallWithPlans is an operator at a service whose plans are in the returned map. Rate returns false for other callers.
func onCallWithPlans(t *testing.T, free stint.Limit) (*onCall, *sync.Map) {
	node, plans := stinttest.Node(t), new(sync.Map)
	rule := httplimit.Rule{Limit: free.WithName("quota"), Key: httplimit.BasicUser().Or(httplimit.Key{})}
	rule.Rate = func(r *http.Request) (stint.Limit, bool) {
		user, _, _ := r.BasicAuth()
		stored, _ := plans.Load(user)
		plan, ok := stored.(stint.Limit)
		return plan, ok
	}
	return onCallAt(t, node, nil, httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{rule}})), plans
}

// quietly runs a command that must succeed without a warning or a note.
func (o *onCall) quietly(args string, want ...string) {
	o.Helper()
	if out := o.run(true, args, want...); strings.Contains(out, "warning:") || strings.Contains(out, "note:") {
		o.Errorf("%s: %s", args, out)
	}
}

func TestLastingOverrideUnderPlans(t *testing.T) {
	const override = "override --limit quota --key 1:acme "
	o, plans := onCallWithPlans(t, stint.PerDay(1))
	o.expect("acme", 200, 429)
	if out := o.run(true, override+"--rate 3/day", "override set", "while Rule.Rate returns false"); strings.Contains(out, "temporary override set") {
		t.Errorf("the override has no end: %s", out)
	}
	o.expect("acme", 200, 200, 429)
	o.run(true, "overrides --limit quota", "1:acme 3/day never")

	o.quietly(override+"--rate 4/day --for 1h", "temporary override set")
	o.expect("acme", 200, 429)
	o.run(true, override+"--remove", "temporary override removed", "still has a lasting override")
	o.quietly(override+"--remove", "override removed")
	o.quietly("peek --key acme", "1 of 1 1/day")

	o.run(true, override+"--rate blocked")
	o.expect("acme", 429)
	plans.Store("acme", stint.PerDay(100))
	o.expect("acme", 200)
}

// A temporary override cannot have a shorter calendar period than the key, but a regular one can.
func TestOverrideThatCannotBeTemporary(t *testing.T) {
	const override = "override --limit quota --key acme --rate 3/day --for 1h"
	o, _ := onCallWithPlans(t, stint.Limit{Events: 1}.WithCalendar(stint.CalendarMonth, testkit.StableZone()))
	o.expect("acme", 200, 429)
	o.run(false, override+" --temporary", "write it per month")
	o.run(false, "override --limit quota --key acme --rate plenty --for 1h", "plenty")
	o.expect("acme", 429)
	o.run(true, override, "override set", "while Rule.Rate returns false", "write it per month")
	o.expect("acme", 200, 200, 429)
}

func TestOverrideBelowThePlanWarns(t *testing.T) {
	for _, c := range []struct {
		plan       stint.Limit
		args, want string
	}{
		{stint.PerDay(100_000), "5000/day --for 3d", "5000/day is below the key's plan, 100000/day"},
		{stint.PerDay(100_000), "5000/day --for 3d --temporary", "is below the key's plan, 100000/day"},
		{stint.PerDay(100_000), "5000/day", "is below the key's plan, 100000/day"},
		{stint.PerDay(10), "5/day --for 3d", "is below the key's plan, 10/day"},
		{stint.PerMinute(100), "5000/day --for 3d", "is below the key's plan, 100/min"},
		{stint.Unlimited(), "5000/day --for 3d", "is below the key's plan, unlimited"},
		{stint.PerDay(1000), "200/h --for 3d", "200/h allows fewer events at once than the key's plan, 1000/day"},
		{stint.PerDay(1000), "1000/day --for 3d", ""},
		{stint.PerDay(1000), "5000/day --for 3d", ""},
		{stint.PerDay(1000), "unlimited --for 3d", ""},
		{stint.PerDay(1000), "blocked --for 3d", ""},
	} {
		o, plans := onCallWithPlans(t, stint.PerDay(10))
		plans.Store("acme", c.plan)
		o.expect("acme", 200)
		if args := "override --limit quota --key acme --rate " + c.args; c.want == "" {
			o.quietly(args)
		} else {
			o.run(true, args, c.want)
		}
	}
}

func TestOverrideBelowARulesFileWarns(t *testing.T) {
	o := onCallWithFile(t, "caller: user\nlimits: {api: {limit: 2/h, overrides: {acme: 50/h}}}\nroutes: {default: api}", httplimit.Options{})
	o.expect("acme", 200)
	o.run(true, "override --limit api --key acme --rate 9/h --for 1h --temporary", "is below the key's plan, 50/h")
	o.run(true, "peek --key acme", "; plan 50/h)")
	o.run(true, "override --limit api --key acme --remove --temporary")
	o.run(true, "override --limit api --key acme --rate 9/h --for 1h", "is below the key's plan, 50/h")
	o.quietly("override --limit api --key acme --rate 8/h") // a change of plan
}

func TestPeekShowsThePlanBehindARaise(t *testing.T) {
	o, plans := onCallWithPlans(t, stint.PerDay(1).WithCalendar(stint.CalendarDay, testkit.StableZone()))
	commands := []string{"peek --key acme", "peek --limit quota --key acme"}
	o.expect("acme", 200)
	o.quietly("override --limit quota --key acme --rate 2/day --for 3d")
	for _, command := range commands {
		o.quietly(command, " 2/day", "(temporary until 2", "; plan 1/day)")
	}
	plans.Store("acme", stint.PerDay(100_000))
	o.expect("acme", 200, 429)
	for _, command := range commands {
		o.run(true, command, "(temporary until 2", "; plan 100000/day)", "2/day is below the key's plan, 100000/day")
	}
	o.quietly("override --limit quota --key acme --remove")
	o.expect("acme", 200)
}

func TestUsageRanksCustomersWithPlans(t *testing.T) {
	o, plans := onCallWithPlans(t, stint.PerDay(10))
	plans.Store("acme", stint.PerDay(100))
	plans.Store("globex", stint.PerDay(20))
	plans.Store("free", stint.PerDay(10))
	o.expect("acme", 200, 200, 200)
	o.expect("globex", 200, 200)
	o.expect("free", 200, 200, 200, 200)
	o.expect("", 200)
	if out := o.run(true, "usage --limit quota --overrides"); !strings.HasSuffix(out, "ENDS 1:globex 2 20 10% - 1:acme 3 100 3% -") {
		t.Errorf("want only the paying customers, fullest first: %s", out)
	}
}
