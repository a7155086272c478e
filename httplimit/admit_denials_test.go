package httplimit

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// deniedRate returns the ruling of a rate that all callers share, which has denied five events for wait.
func deniedRate(wait time.Duration) Ruling {
	return Ruling{Policy: stint.PerMinute(5), Key: "all", N: 5, RetryAfter: wait, decided: true}
}

// slotOfCaller returns the ruling of a caller's own slot, which has not been requested yet.
func slotOfCaller(caller string) Ruling {
	return Ruling{Policy: stint.Concurrent(1), Key: caller, N: 1, hold: &requestHold{slots: true}}
}

func TestRecentDenialCoversALaterRequest(t *testing.T) {
	for _, c := range []struct {
		name             string
		wait, after      time.Duration
		estimate, banned bool
		ended, smaller   bool
		want             bool
	}{
		{name: "during the wait", wait: time.Minute, after: time.Minute - 1, want: true},
		{name: "after the wait", wait: time.Minute, after: time.Minute},
		{name: "after the key was allowed", wait: time.Minute, ended: true},
		{name: "fewer events may fit", wait: time.Minute, smaller: true},
		{name: "a ban denies fewer events too", wait: time.Minute, banned: true, smaller: true, want: true},
		{name: "other estimates may cause a short wait", wait: maxRealRetry, estimate: true},
		{name: "a long wait is a spent budget", wait: maxRealRetry + 1, estimate: true, want: true},
		{name: "other estimates cause no ban", wait: time.Minute, estimate: true, banned: true, want: true},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			var denials recentDenials
			r := deniedRate(c.wait)
			r.Banned = c.banned
			if c.estimate {
				r.hold = new(requestHold)
			}
			denials.remember([]Ruling{r})

			time.Sleep(c.after)
			if c.ended {
				denials.end(&r)
			}
			if c.smaller {
				r.N--
			}
			if got := denials.find(&r).covers(&r); got != c.want {
				t.Errorf("%s: covers = %t, want %t", c.name, got, c.want)
			}
		})
	}
}

func TestOnlyLimitsThatDeniedAreRemembered(t *testing.T) {
	granted := slotOfCaller("ann")
	granted.OK, granted.decided = true, true
	for name, r := range map[string]Ruling{"granted": granted, "unchecked": slotOfCaller("ann")} {
		var denials recentDenials
		denials.remember([]Ruling{deniedRate(time.Minute), r})
		if d := denials.find(&r); d != nil {
			t.Errorf("the %s slot has the denial %+v", name, d)
		}
	}
}

// Slots have failed to pace a caller only if it had asked for all of them when its rate denied it.
func TestRefillAllowanceAfterADenial(t *testing.T) {
	const slotWait = 10 * time.Second
	pending := slotOfCaller("ann")
	granted, dryRun, estimate := pending, pending, pending
	granted.OK, granted.decided = true, true
	dryRun.DryRun = true
	estimate.hold = new(requestHold)

	for _, c := range []struct {
		name  string
		holds []Ruling
		after time.Duration
		want  time.Duration
	}{
		{name: "before a slot", holds: []Ruling{pending}, want: slotWait},
		{name: "before the first of two slots", holds: []Ruling{pending, granted}, want: slotWait},
		{name: "after the slot", holds: []Ruling{granted}},
		{name: "before only an estimate", holds: []Ruling{granted, estimate}},
		{name: "before only a dry run", holds: []Ruling{granted, dryRun}},
		{name: "just after the refill", holds: []Ruling{granted}, after: 3*time.Second - 1},
		{name: "a second after the refill", holds: []Ruling{granted}, after: 3 * time.Second, want: slotWait},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			var denials recentDenials
			rate := deniedRate(2 * time.Second)
			denials.remember(append(c.holds, rate))
			time.Sleep(c.after)
			if got := denials.find(&rate).refillAllowance(slotWait); got != c.want {
				t.Errorf("%s: the allowance is %v, want %v", c.name, got, c.want)
			}
		})
	}
}

func TestDenialsOfOneKeyByCaller(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const soon = 500 * time.Millisecond
		var denials recentDenials
		for i, step := range []struct {
			caller            string
			after, wait       time.Duration
			repeat, contended bool
		}{
			{caller: "ann", wait: soon},
			{caller: "ann", after: time.Second - 1, wait: soon, repeat: true},
			{caller: "ann", after: 1, wait: soon}, // repeats do not extend the second
			{caller: "bob", wait: soon, contended: true},
			{caller: "bob", wait: soon, repeat: true, contended: true},
			{caller: "bob", wait: time.Second, repeat: true}, // no event arrives during a round trip
		} {
			time.Sleep(step.after)
			rate := deniedRate(step.wait)
			repeat := denials.remember([]Ruling{slotOfCaller(step.caller), rate})
			if contended := denials.find(&rate).contended(); repeat != step.repeat || contended != step.contended {
				t.Errorf("denial %d: repeat = %t and contended = %t, want %+v", i, repeat, contended, step)
			}
		}
	})
}
