package switching_test

import (
	"context"
	"os"
	"regexp"
	"testing"
	"time"

	ulule "github.com/ulule/limiter/v3"
	"github.com/ulule/limiter/v3/drivers/store/memory"

	"github.com/stint-go/stint"
)

// The example's counterparts of ulule's methods give ulule's answers. One more counterpart is not in the example:
// the Reached of ulule's Peek means that the count is already above the limit. In Stint, Charge can
// take a count above the limit, and !PeekN(key, 0).OK then reports it. The OK of Charge's own result
// says whether one more request would be allowed.
func TestUluleMethods(t *testing.T) {
	page, err := os.ReadFile("../../examples/switching/ulule.go")
	must(t, err)
	advice := regexp.MustCompile("Increment becomes? (Take|Charge)").FindSubmatch(page)
	if advice == nil {
		t.Fatal("the example names no counterpart of Increment")
	}
	decide := (*stint.Limiter).Take
	if string(advice[1]) == "Charge" {
		decide = (*stint.Limiter).Charge
	}
	ctx := t.Context()
	for _, c := range []struct{ limit, cost int64 }{{1, 1}, {5, 1}, {5, 2}} {
		node, err := stint.Open(stint.Config{MaxKeys: 1000})
		must(t, err)
		t.Cleanup(func() { must(t, node.Close(context.Background())) })
		ours := node.Limiter(stint.PerMinute(c.limit).WithAlgorithm(stint.SlidingLog))
		theirs := ulule.New(memory.NewStoreWithOptions(ulule.StoreOptions{}), ulule.Rate{Limit: c.limit, Period: time.Minute})
		for i := range 10 {
			want, err := theirs.Increment(ctx, "decided", c.cost)
			must(t, err)
			got, err := decide(ours, ctx, "decided", c.cost)
			must(t, err)
			if got.OK == want.Reached {
				t.Errorf("%+v, call %d: OK and Reached are both %v", c, i, got.OK)
			}

			_, err = theirs.Increment(ctx, "recorded", c.cost)
			must(t, err)
			_, err = ours.Charge(ctx, "recorded", c.cost)
			must(t, err)
			want, err = theirs.Peek(ctx, "recorded")
			must(t, err)
			if ok := ours.Peek("recorded").OK; ok != (want.Remaining > 0) {
				t.Errorf("%+v, call %d: Peek is %v, but ulule has %d remaining", c, i, ok, want.Remaining)
			}
			if ok := ours.PeekN("recorded", 0).OK; ok == want.Reached {
				t.Errorf("%+v, call %d: PeekN of 0 and Reached are both %v", c, i, ok)
			}
		}
	}
}
