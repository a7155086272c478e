package store

import (
	"fmt"
	"math"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

func denialOf(retryAfter int64) *op.Result {
	return &op.Result{Result: table.Result{RetryAfter: retryAfter}}
}

func TestDenialAction(t *testing.T) {
	last, two := denial{n: 2, until: t0 + 1}, table.Result{Remaining: 2}
	for i, tc := range []struct {
		def  *table.Def
		last denial
		n    int64
		res  op.Result
		want denialAction
	}{
		{&bucketDef, denial{}, 1, *denialOf(bucket.Never), ignoreDenial},
		{&bucketDef, denial{}, 2, op.Result{Result: two}, ignoreDenial},
		{&bucketDef, denial{}, 3, op.Result{Result: two}, replaceDenial},
		{&bucketDef, denial{}, 0, op.Result{}, replaceDenial},
		{&bucketDef, denial{}, 2, op.Result{Result: two, Banned: true}, replaceDenial},
		{&fixedDef, last, 3, op.Result{}, replaceDenial},
		{&slidingDef, last, 3, op.Result{}, addLargerCost},
		{&logDef, last, 3, op.Result{}, addLargerCost},
		{&logDef, last, 2, op.Result{}, replaceDenial},
		{&logDef, last, 3, op.Result{Banned: true}, replaceDenial},
		{&logDef, last, 3, op.Result{Provisional: true}, replaceDenial},
		{&logDef, denial{n: 2, until: t0}, 3, op.Result{}, replaceDenial},
		{&logDef, denial{n: 2, until: t0 + 1, banned: true}, 3, op.Result{}, replaceDenial},
		{&logDef, denial{n: 2, until: t0 + 1, provisional: true}, 3, op.Result{}, replaceDenial},
	} {
		k := cachedKey{def: tc.def, denials: denialState{last: tc.last}}
		expect(t, fmt.Sprint("row ", i), k.denialAction(t0, tc.n, &tc.res), tc.want)
	}
}

func TestDenied(t *testing.T) {
	for i, tc := range []struct {
		def            *table.Def
		banned         bool
		after, n, want int64 // 0 if not denied
	}{
		{&bucketDef, false, 0, 1, 0},
		{&bucketDef, true, 0, 1, second},
		{&bucketDef, true, 0, 5, second},
		{&bucketDef, false, maxDenial - 1, 2, second - maxDenial + 1},
		{&bucketDef, false, maxDenial, 2, 0},
		{&bucketDef, false, 0, 5, 1300 * ms},
		{&fixedDef, false, 0, 1000, 9 * second},
		{&fixedDef, false, 0, 1001, 0},
		{&logDef, false, 0, 6, 6 * second},
		{&logDef, false, 0, 7, 0}, // beyond maxLargerCosts
	} {
		k, res := cachedKey{def: tc.def, resetAt: t0 + 9*second}, denialOf(second)
		res.Banned = tc.banned
		k.rememberDenial(t0, 2, math.MaxInt64, res)
		if k.slides() {
			for _, n := range []int64{3, 3, 4, 5, 6, 7} {
				k.rememberDenial(t0, n, math.MaxInt64, denialOf(n*second))
			}
		}
		r, ok := k.denied(t0+tc.after, tc.n)
		expect(t, fmt.Sprint("row ", i), []any{r.RetryAfter, ok}, []any{tc.want, tc.want > 0})
	}
}

func TestBackoff(t *testing.T) {
	k, now := cachedKey{def: &bucketDef}, t0
	for _, want := range []int64{0, 2, 4, 8, 16, 32, 64, 128, 250} {
		until, _ := k.rememberDenial(now, 1, math.MaxInt64, denialOf(1))
		expect(t, "backoff", k.denials.backoff, want*ms)
		expect(t, "wait is within the backoff", want*ms/2 <= until-now && until-now <= max(want*ms, 1), true)
		now++
	}
	until, _ := k.rememberDenial(now, 1, now+5, denialOf(1))
	expect(t, "until, if the definition ends", until, now+5)
	k.def = &fixedDef
	expect(t, "wait under a fixed window", k.withBackoff(1), 1)
	for _, want := range []int64{250 * ms / 4, 250 * ms / 16, 250 * ms / 64, 0} {
		k.denials.end()
		expect(t, "backoff after a success", k.denials.backoff, want)
	}
}

func TestDenialSparesTheBackend(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true})
	f.decide = func(*BackendRequest) table.Result { return table.Result{RetryAfter: 1} }
	f.take(t, 1)
	f.take(t, 1)
	expect(t, "calls", len(f.sent), 1)
	f.do(t, f.request(op.Wait, 1))
	expect(t, "calls after a wait", len(f.sent), 2)
	f.now++
	res := f.take(t, 1)
	expect(t, "RetryAfter with a backoff", res.RetryAfter, f.entry().denials.last.until-f.now)
	expect(t, "ResetAfter", res.ResetAfter, res.RetryAfter)

	f.l.forgetDenial(f.hash)
	f.decide = func(*BackendRequest) table.Result {
		f.l.forgetDenial(f.hash)
		return table.Result{RetryAfter: 1}
	}
	f.take(t, 1)
	f.take(t, 1)
	expect(t, "calls, if refunds cross them", len(f.sent), 5)

	f.decide = nil
	f.entry().denials.last.until = f.now
	f.take(t, 1)
	expect(t, "denial after a success", f.entry().denials.last.until, 0)
}

func TestRetryAfterOfARememberedDenial(t *testing.T) {
	for _, tc := range []struct {
		name    string
		last    denial
		n, want int64
	}{
		{"same cost", denial{n: 2, retryAt: t0 + 9, until: t0 + 5}, 2, 9},
		{"larger cost, provisional", denial{n: 2, retryAt: t0 + 9, until: t0 + 5, provisional: true}, 3, 9},
		{"during a backoff", denial{n: 2, retryAt: t0 + 1, until: t0 + 5}, 2, 5},
	} {
		k := cachedKey{def: &logDef, denials: denialState{last: tc.last}}
		r, _ := k.denied(t0, tc.n)
		expect(t, tc.name, r.RetryAfter, tc.want)
	}
}

func TestBackoffUnderASlidingWindow(t *testing.T) {
	k := cachedKey{def: &slidingDef}
	k.rememberDenial(t0, 1, math.MaxInt64, denialOf(second))
	until, _ := k.rememberDenial(t0+second-1, 1, math.MaxInt64, denialOf(1))
	expect(t, "until, if denied before RetryAfter", until, t0+second)
	until, _ = k.rememberDenial(t0+second, 1, math.MaxInt64, denialOf(1))
	expect(t, "backs off, if denied after it", until >= t0+second+minBackoff/2, true)
}
