package compat_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// shortTTL is too short for any bucket in the fixtures to refill by one event.
const shortTTL = 2 * time.Minute

// nextAnchor returns when a monthly limit with anchor=17 next renews.
func nextAnchor(now time.Time) time.Time {
	year, month, day := now.UTC().Date()
	if day >= 17 {
		month++
	}
	return time.Date(year, month, 17, 0, 0, 0, 0, time.UTC)
}

func parseLimit(t *testing.T, text string) stint.Limit {
	t.Helper()
	limit, err := stint.ParseLimit(text)
	check(t, err)
	return limit
}

func quotaLimiters(t *testing.T, node *stint.Node, mode string) (bill, jobs *stint.Limiter) {
	bill = node.Limiter(parseLimit(t, "100/month name=bill calendar=month anchor=20 mode="+mode))
	jobs = node.Limiter(parseLimit(t, "5 name=jobs algorithm=concurrency mode="+mode))
	return bill, jobs
}

func setOverrides(t *testing.T, node *stint.Node, mode string) {
	ctx := t.Context()
	for _, l := range limiters(t, node, mode) {
		check(t, l.SetOverride(ctx, "raised", stint.PerDay(200), time.Time{}))
		check(t, l.SetOverride(ctx, "expiring", stint.PerDay(200), time.Now().Add(shortTTL)))
		check(t, l.SetOverride(ctx, "blocked", stint.Blocked(), time.Time{}))
		check(t, l.SetOverride(ctx, "unlimited", stint.Unlimited(), time.Time{}))
	}
	bill, jobs := quotaLimiters(t, node, mode)
	check(t, bill.SetOverride(ctx, "anchored", parseLimit(t, "500/month calendar=month anchor=17"), time.Time{}))
	check(t, jobs.SetOverride(ctx, "busy", stint.Concurrent(10), time.Time{}))
}

// populateQuotas stores overrides, charges and slots, and adds a hold on slots to holds.
func populateQuotas(t *testing.T, node *stint.Node, mode string, holds map[string]stint.HoldID) {
	ctx := t.Context()
	for _, l := range limiters(t, node, mode) {
		check(t, l.SetOverride(ctx, "removed", stint.PerDay(200), time.Time{}))
		for _, key := range []string{"raised", "expiring", "blocked", "unlimited", "removed"} {
			_, err := l.Take(ctx, key, 30)
			check(t, err)
		}
		check(t, l.RemoveOverride(ctx, "removed"))
		_, err := l.Charge(ctx, "charged", 130)
		check(t, err)
	}
	setOverrides(t, node, mode)
	bill, jobs := quotaLimiters(t, node, mode)
	_, err := bill.Take(ctx, "anchored", 130)
	check(t, err)
	_, err = jobs.Hold(ctx, "busy", 1, shortTTL)
	check(t, err)
	renewed, err := jobs.Hold(ctx, "busy", 6, shortTTL)
	check(t, err)
	check(t, renewed.Renew(ctx, time.Hour))
	holds["jobs"] = renewed.ID()
}

// checkQuotas checks that node sees everything that populateQuotas stored, and that each item
// can end. It needs the synctest clock.
func checkQuotas(t *testing.T, node *stint.Node, mode string, holds map[string]stint.HoldID) {
	ctx := t.Context()
	checkRemaining := func(l *stint.Limiter, key string, want int64) {
		t.Helper()
		if d := l.Peek(key); d.Remaining != want || d.OK != (want > 0) || d.Source == stint.SourceFallback {
			t.Errorf("key %q: got %+v, want %d remaining", key, d, want)
		}
	}
	for _, l := range limiters(t, node, mode) {
		checkRemaining(l, "raised", 170)
		checkRemaining(l, "expiring", 170)
		checkRemaining(l, "removed", 70)
		checkRemaining(l, "blocked", 0)
		if d, err := l.Take(ctx, "unlimited", 1_000_000); !d.OK {
			t.Errorf("an unlimited key was denied: %+v, %v", d, err)
		}
		for _, key := range []string{"blocked", "unlimited"} {
			check(t, l.RemoveOverride(ctx, key))
			checkRemaining(l, key, 70)
		}

		// A higher rate reveals the usage beyond the limit.
		checkRemaining(l, "charged", 0)
		check(t, l.SetOverride(ctx, "charged", stint.PerDay(200), time.Time{}))
		checkRemaining(l, "charged", 70)
		check(t, l.RemoveOverride(ctx, "charged"))
	}
	bill, jobs := quotaLimiters(t, node, mode)
	checkRemaining(bill, "anchored", 370)
	if got, want := bill.Peek("anchored").ResetAfter, time.Until(nextAnchor(time.Now())); got != want {
		t.Errorf("the anchored key renews in %v, want %v", got, want)
	}
	checkRemaining(jobs, "busy", 3)

	time.Sleep(shortTTL + time.Second)
	for _, l := range limiters(t, node, mode) {
		checkRemaining(l, "expiring", 70)
		page, _, err := l.Overrides("", 10)
		check(t, err)
		if len(page) != 1 || page[0].Key != "raised" || !page[0].Until.IsZero() {
			t.Errorf("%s: got overrides %v, want only the permanent one", l.Limit().Name, page)
		}
	}
	checkRemaining(jobs, "busy", 4)
	check(t, node.Release(ctx, holds["jobs"]))
	checkRemaining(jobs, "busy", 10)
}
