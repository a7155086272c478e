package metrics

import (
	"maps"
	"strings"
	"sync/atomic"

	"github.com/stint-go/stint/internal/saturate"
)

// A Tally counts events by limit, for [Options.WouldDeny]. The zero value is ready to use. It is
// safe for concurrent use.
type Tally struct {
	counts atomic.Pointer[map[string]*atomic.Int64] // replaced when a limit is new
}

// maxTally is the number of limits that a Tally tracks. Further limits share the empty name.
const maxTally = 10_000

// Add adds n events to the count of the named limit.
func (t *Tally) Add(limit string, n int64) {
	for {
		old := t.counts.Load()
		var counts map[string]*atomic.Int64
		if old != nil {
			counts = *old
		}
		if c := counts[limit]; c != nil {
			c.Add(saturate.Request(n))
			return
		}
		if len(counts) >= maxTally && limit != "" {
			limit = ""
			continue
		}
		more := map[string]*atomic.Int64{strings.Clone(limit): new(atomic.Int64)}
		maps.Copy(more, counts)
		t.counts.CompareAndSwap(old, &more)
	}
}

// Counts returns a copy of the counts, by limit name.
func (t *Tally) Counts() map[string]int64 {
	out := map[string]int64{}
	if counts := t.counts.Load(); counts != nil {
		for limit, n := range *counts {
			out[limit] = n.Load()
		}
	}
	return out
}
