package differential_test

import (
	"context"
	"slices"

	"github.com/stint-go/stint"
)

// Redis learns of a changed limit only when a key is used. If the record has expired by then, a
// node restores the amount, but not the times of the events.
const recordExpired exemption = "a sliding limit's record expired in Redis under an earlier definition"

func (r *run) noteExpiredRecords(counters []*counter) {
	isLimitChange := func(u *update) bool { return len(u.origins) == 0 }
	for _, c := range counters {
		if r.redis == nil || !slices.ContainsFunc(c.updates, isLimitChange) {
			continue
		}
		v := r.reference.view(c)
		if a := v.limit.Algorithm; v.used == 0 || a != stint.SlidingLog && a != stint.SlidingWindow {
			continue
		}
		key := "stint:{" + c.key + "}:" + limitName(c.limit)
		exists, err := r.redis.Eval(context.Background(), "return tostring(redis.call('EXISTS', KEYS[1]))", []string{key}, nil)
		r.must(err)
		if exists == "0" {
			r.exempt(c, recordExpired)
		}
	}
}
