package httplimit

import (
	"math/bits"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/plan"
)

// limitHeaderValue returns the value of the Limit header, which is never less than Remaining.
func limitHeaderValue(l *stint.Limit) int64 {
	if plan.IsBucket(l) {
		return max(l.Events, l.Burst)
	}
	return l.Events
}

// quotaAndWindow returns the limit as quota events per window seconds. A fractional period is rounded up
// and the quota is scaled to match.
func quotaAndWindow(l *stint.Limit) (quota, window int64) {
	per := plan.Period(l)
	window = int64((per + time.Second - 1) / time.Second)
	if time.Duration(window)*time.Second == per {
		return l.Events, window
	}
	// The quota is Events × window ÷ per, in 128 bits. For example, 3/1500ms becomes 4 per 2 s.
	hi, lo := bits.Mul64(uint64(l.Events), uint64(window)*uint64(time.Second))
	if hi >= uint64(per) { // the quotient would overflow, and Div64 would panic
		return l.Events, window
	}
	events, _ := bits.Div64(hi, lo, uint64(per))
	return int64(min(events, 1<<62)), window
}
