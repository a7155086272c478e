package main

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/statuspage"
	"github.com/stint-go/stint/stinttest"
)

const (
	runbookPage = "../../docs/on-call.md"

	freeQuota   = 500
	paidQuota   = 2000 // acme's plan
	requestCost = 250
)

// A quotaKind is the text of the free and the paid rate after their numbers.
type quotaKind struct{ name, period, freeOptions, paidOptions string }

var monthlyQuota = quotaKind{"monthly", "month", "calendar=month", "calendar=month anchor=17"}

var quotaKinds = []quotaKind{
	{"daily bucket", "day", "", ""},
	{"daily", "day", "calendar=day", "calendar=day"},
	monthlyQuota,
}

// A planSource returns the middleware of a service in which acme has the paid rate under the limit
// quota, and other callers have the free rate.
type planSource func(t *testing.T, node *stint.Node, free, paid stint.Limit, options httplimit.Options) func(http.Handler) http.Handler

var planSources = map[string]planSource{"Rule.Rate": plansByRate, "SetOverride": plansByOverride, "tiers": plansByTiers}

func quotaRules(free stint.Limit) (user, quota httplimit.Rule) {
	key := httplimit.BasicUser().Or(httplimit.Key{})
	user = httplimit.Rule{Limit: stint.PerMinute(1_000_000).WithName("user"), Key: key}
	quota = httplimit.Rule{Limit: free.WithName("quota"), Key: key, Cost: func(*http.Request) int64 { return requestCost }}
	return user, quota
}

func plansByRate(_ *testing.T, node *stint.Node, free, paid stint.Limit, options httplimit.Options) func(http.Handler) http.Handler {
	user, quota := quotaRules(free)
	quota.Rate = func(r *http.Request) (stint.Limit, bool) {
		if name, _, _ := r.BasicAuth(); name == "acme" {
			return paid, true
		}
		return free, true
	}
	options.Rules = []httplimit.Rule{user, quota}
	return httplimit.Must(node, options)
}

func plansByOverride(t *testing.T, node *stint.Node, free, paid stint.Limit, options httplimit.Options) func(http.Handler) http.Handler {
	user, quota := quotaRules(free)
	if err := node.SetOverride(t.Context(), quota.Key.For("acme"), quota.Limit, paid, time.Time{}); err != nil {
		t.Fatal(err)
	}
	options.Rules = []httplimit.Rule{user, quota}
	return httplimit.Must(node, options)
}

func plansByTiers(t *testing.T, node *stint.Node, free, paid stint.Limit, options httplimit.Options) func(http.Handler) http.Handler {
	set, err := rules.Parse("rules.yaml", fmt.Appendf(nil, `caller: user
limits: {user: 1000000/min, quota: %v}
tiers: {free: [%v], paid: [user, quota]}
default_tier: free
callers: {acme: paid}
routes: {default: {limits: [tier], cost: %d}}`, paid, free, requestCost))
	if err != nil {
		t.Fatal(err)
	}
	return rulesMiddleware(t, node, set, options)
}

// A drill is an operator who follows one section of the runbook at a new service, in virtual time.
type drill struct {
	*onCall
	plans    string // a key of planSources
	quota    quotaKind
	page     http.Handler
	log      strings.Builder // of the page
	commands []string        // of the section
	covered  []string        // the commands that the drill has selected

	limitsOff atomic.Bool // the result of Options.Skip
}

func newDrill(t *testing.T, plans string, quota quotaKind, commands []string) *drill {
	rate := func(events int, options string) stint.Limit {
		l, err := stint.ParseLimit(fmt.Sprintf("%d/%s %s", events, quota.period, options))
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	node := stinttest.Node(t)
	d := &drill{onCall: &onCall{T: t, node: node}, plans: plans, quota: quota, commands: commands}
	options := httplimit.Options{Skip: func(*http.Request) bool { return d.limitsOff.Load() }}
	limited := planSources[plans](t, node, rate(freeQuota, quota.freeOptions), rate(paidQuota, quota.paidOptions), options)
	d.service = limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	page, err := statuspage.Handler(node, statuspage.Options{IsAdmin: everyone, Logger: slog.New(slog.NewTextHandler(&d.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	d.page = http.StripPrefix("/debug/stint", page)
	return d
}

// runbookSections returns the arguments of the commands under each heading, from code blocks and from the text.
func runbookSections(t *testing.T) map[string][]string {
	page, err := os.ReadFile(runbookPage)
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile("(?m)(?:^|`)stint ([^`\n]+)")
	sections := map[string][]string{}
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		var commands []string
		for _, match := range command.FindAllStringSubmatch(text, -1) {
			commands = append(commands, match[1])
		}
		sections[heading] = commands
	}
	return sections
}

// command returns the section's first command that contains part.
func (d *drill) command(part string) string {
	d.Helper()
	i := slices.IndexFunc(d.commands, func(command string) bool { return strings.Contains(command, part) })
	if i < 0 {
		d.Fatalf("the section has no command with %q", part)
	}
	d.covered = append(d.covered, d.commands[i])
	return d.commands[i]
}

// follow runs the section's first command that contains part. It must succeed, and print each of want.
func (d *drill) follow(part string, want ...string) {
	d.Helper()
	d.run(true, d.command(part), want...)
}

// run serves the page for one command only, because virtual time stands still while a socket is open.
func (d *drill) run(succeeds bool, args string, want ...string) string {
	d.Helper()
	server := httptest.NewServer(d.page)
	defer server.Close()
	d.server = server.URL + "/debug/stint"
	return d.onCall.run(succeeds, args, want...)
}

// consume sends requests of acme that cost amount in all. They must pass.
func (d *drill) consume(amount int) {
	d.Helper()
	d.expect("acme", slices.Repeat([]int{200}, amount/requestCost)...)
}

// exhaust checks that acme has exactly amount left, and uses it up.
func (d *drill) exhaust(amount int) {
	d.Helper()
	d.consume(amount)
	d.expect("acme", 429)
}

// expectRenewal checks that acme, who has nothing left, gets its plan again when its period ends.
func (d *drill) expectRenewal() {
	d.Helper()
	if d.quota.period == "month" {
		time.Sleep(time.Until(time.Date(2000, time.January, 16, 12, 0, 0, 0, time.UTC)))
		d.exhaust(0)
	}
	time.Sleep(24 * time.Hour)
	d.exhaust(paidQuota)
}
