package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// runbookDrills has the drills for each heading of docs/on-call.md. To test a new section, add a function
// that prepares the service, calls [drill.follow] for each command, and checks the next requests.
var runbookDrills = map[string][]func(*drill){
	"Connect":                           {drillConnect},
	"Find out why a customer is denied": {drillLookUp},
	"Free a customer":                   {drillFree},
	"Correct an amount":                 {drillCorrect},
	"Unlock a login":                    loginDrills(),
	"Raise a quota for a while":         {drillRemoveRaise, drillRaiseExpires, drillRaise, drillRaiseWithWrongPeriod},
	"Slow a caller":                     {drillSlow},
	"Block a caller":                    {drillBlock},
	"Find heavy callers":                {drillHeavyCallers},
	"Stop a rotating crawler":           {drillCrawler},
	"Stop denying in an emergency":      {drillEmergency, drillLiftGuards},
	"Check the cluster":                 {drillDoctor},
}

// TestRunbook follows every section of docs/on-call.md at every kind of service.
func TestRunbook(t *testing.T) {
	sections := runbookSections(t)
	for heading := range runbookDrills {
		if _, found := sections[heading]; !found {
			t.Errorf("the page has no section %q", heading)
		}
	}
	for heading, commands := range sections {
		for plans := range planSources {
			for _, quota := range quotaKinds {
				t.Run(heading+"/"+plans+"/"+quota.name, func(t *testing.T) {
					if plans != "SetOverride" || quota != monthlyQuota {
						testkit.Long(t)
					}
					runDrills(t, runbookDrills[heading], plans, quota, commands)
				})
			}
		}
	}
}

func runDrills(t *testing.T, drills []func(*drill), plans string, quota quotaKind, commands []string) {
	if len(drills) == 0 {
		t.Fatal("the section has no drill: add one to runbookDrills")
	}
	var covered []string
	for _, run := range drills {
		testkit.Bubble(t, func(t *testing.T) {
			d := newDrill(t, plans, quota, commands)
			run(d)
			covered = append(covered, d.covered...)
		})
	}
	for _, command := range commands {
		hasFlags := strings.Contains(command, " --") // otherwise the text may only name the command
		if hasFlags && !slices.Contains(covered, command) {
			t.Errorf("no drill runs stint %s", command)
		}
	}
}

func drillConnect(d *drill) {
	d.follow("members", d.node.Stats().Name)
	d.follow("members --help")
}

func drillLookUp(d *drill) {
	d.consume(paidQuota - requestCost)
	d.follow("peek", "allowed if it costs at most 250")
	d.exhaust(requestCost)
	d.follow("peek", "RATE quota", "acme denied", "2000 of 2000")
}

func drillFree(d *drill) {
	d.exhaust(paidQuota)
	d.follow("reset")
	d.follow("peek", "allowed", " 0 of 2000")
	d.exhaust(paidQuota)
	d.expectRenewal()
}

func drillCorrect(d *drill) {
	d.exhaust(paidQuota)
	d.follow("return")
	d.follow("peek", "1750 of 2000")
	d.exhaust(250)
	d.follow("return")
	d.follow("return")
	d.follow("charge")
	d.exhaust(250)
	d.expectRenewal()
}

// loginDrills returns a drill for each limit that can deny a login.
func loginDrills() (drills []func(*drill)) {
	forAnn := strings.NewReplacer("203.0.113.9", annsAddress, "ann@example.com", annsName, "USER_ID", annsName, "`", "").Replace
	for _, lockout := range loginLockouts {
		drills = append(drills, func(d *drill) {
			o := withGuards(d.onCall)
			lockout.lock(o)
			d.run(true, forAnn(d.command("peek --key 203")), " denied ") // before any denial, as on another replica
			o.expectLogin(lockout.limit)
			d.run(true, forAnn(d.command("peek --key ann")), "login-account")
			for _, row := range testkit.Table(d, runbookPage, "| Limit | Denies |") {
				if row[0] == "`"+lockout.limit+"`" {
					d.expectQuiet(d.run(true, "reset "+forAnn(row[2])))
				}
			}
			o.expectLogin("")
		})
	}
	return drills
}

// raise runs the page's command for the quota's period, and returns the raised quota.
func (d *drill) raise() int {
	d.Helper()
	command := d.command("/" + d.quota.period)
	d.expectQuiet(d.run(true, command))
	_, rate, _ := strings.Cut(command, "--rate")
	return int(testkit.Figure(d, rate))
}

func drillRaise(d *drill) {
	d.exhaust(paidQuota)
	raised := d.raise()
	d.follow("peek", "(temporary until 2000-01-0", "; plan 2000/"+d.quota.period)
	d.exhaust(raised - paidQuota)
	d.expect("globex", 200, 200, 429)
	d.follow("--remove")
	d.exhaust(0)
	d.expectRenewal()
}

func drillRemoveRaise(d *drill) {
	d.consume(1000)
	d.raise()
	d.consume(250)
	d.follow("--remove")
	d.exhaust(paidQuota - 1250)
	d.expectRenewal()
}

func drillRaiseExpires(d *drill) {
	d.consume(1000)
	d.raise()
	time.Sleep(73 * time.Hour)
	d.follow("--remove", "nothing changed")
	if d.quota.period == "month" {
		d.exhaust(paidQuota - 1000)
	} else {
		d.exhaust(paidQuota)
	}
	d.expectRenewal()
}

// An operator who copies the command for the other period must lose neither the plan nor the usage.
func drillRaiseWithWrongPeriod(d *drill) {
	d.consume(1000)
	if d.quota.period == "month" {
		d.run(false, d.command("/day"), "write it per month")
		time.Sleep(36 * time.Hour)
	} else {
		hasCalendar := d.quota.paidOptions != "" // a bucket has no months
		d.run(hasCalendar, d.command("/month"))
		d.follow("--remove")
	}
	d.exhaust(paidQuota - 1000)
}

func drillSlow(d *drill) {
	d.follow("override", "temporary override set", "is below the key's plan")
	if d.plans != "tiers" { // only there does a request cost 250 under the limit user too
		d.run(true, "charge --limit user --key acme --n 498")
	}
	d.expect("acme", 200, 200, 429)
	d.expect("globex", 200)

	time.Sleep(61 * time.Minute)
	d.exhaust(paidQuota - 2*requestCost)
}

func drillBlock(d *drill) {
	d.consume(250)
	d.follow("ban --limit")
	d.follow("bans", "acme")
	d.expect("acme", 429)
	d.expect("globex", 200)
	d.follow("unban")
	d.consume(250)

	d.follow("ban --limit")
	time.Sleep(59 * time.Minute)
	d.expect("acme", 429)
	time.Sleep(2 * time.Minute)
	d.exhaust(paidQuota - 500)
}

func drillHeavyCallers(d *drill) {
	d.exhaust(paidQuota)
	d.follow("top", "acme")
	out := d.run(true, d.command("usage"))
	if listed := strings.Contains(out, "acme 2000 2000"); listed == (d.plans == "tiers") {
		d.Errorf("want acme listed, unless its plan is a tier: %s", out)
	}
}

func drillEmergency(d *drill) {
	d.consume(1000)
	d.run(true, "ban --limit user --key acme --for 1h")
	d.exhaust(0)
	d.limitsOff.Store(true)
	d.consume(2 * paidQuota)
	d.follow("bans", "acme")
	d.run(true, "unban --limit user --key acme")
	d.limitsOff.Store(false)
	d.exhaust(paidQuota - 1000)
}

func drillLiftGuards(d *drill) {
	forAnn := strings.NewReplacer("10.0.0.9", annsAddress).Replace
	o := withGuards(d.onCall)
	o.send(o.passwords, 11, annsAddress, "user#", "guess")
	o.expectLogin("login-address")
	d.follow("top", "login-address")
	for _, limit := range []string{"login-address", "wrong-keys"} {
		d.expectQuiet(d.run(true, forAnn(d.command(limit))))
	}
	o.send(o.passwords, 100, annsAddress, "other#", "guess")
	o.expectLogin("")

	time.Sleep(time.Hour + time.Minute)
	o.send(o.passwords, 11, annsAddress, "later#", "guess")
	o.expectLogin("login-address")
}

func drillDoctor(d *drill) {
	d.exhaust(paidQuota)
	d.follow("doctor", "no problems")
}
