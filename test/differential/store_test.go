package differential_test

import (
	"context"
	"slices"

	"github.com/stint-go/stint"
)

// noteExpiredRecords allows for the usage of sliding limits whose records have expired in Redis under
// an earlier definition. Redis learns of a changed limit only when a key is used. A node then restores
// the amount, but not the times of the events.
func (r *run) noteExpiredRecords(counters []*counter) {
	for _, c := range counters {
		change := slices.IndexFunc(c.history, func(u *update) bool { return u.action == setLimit })
		if r.redis == nil || change < 0 {
			continue
		}
		v := r.reference.view(c)
		if a := v.limit.Algorithm; v.used == 0 || a != stint.SlidingLog && a != stint.SlidingWindow {
			continue
		}
		key := "stint:{" + c.key + "}:" + c.limit
		exists, err := r.redis.Eval(context.Background(), "return tostring(redis.call('EXISTS', KEYS[1]))", []string{key}, nil)
		r.must(err)
		if exists == "0" {
			c.history[change].allowed.widen(v.used, v.used)
		}
	}
}

// noteDoubleRefund allows for a Return of a window's held or reserved events, which may be refunded
// again. That leaves a negative count in memory, but Redis stops at zero.
func (r *run) noteDoubleRefund(u *update) {
	c := u.counter
	if r.redis != nil && u.action == refund && c.windowed && len(c.holds)+len(c.reservations) > 0 {
		u.allowed.widen(u.removes, 0)
	}
}
