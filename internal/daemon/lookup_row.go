package daemon

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/engine/sample"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/limitname"
	"github.com/stint-go/stint/internal/text/redact"
	"github.com/stint-go/stint/rules"
)

// A lookupRow is a row of the response, and what the verdict needs to know of it.
type lookupRow struct {
	api.KeyState
	target    rules.Target
	denies    requests
	waits     []wait   // for each cost, the cheapest first
	condition string   // a guard's note, if the row denies only some attempts
	tiers     []string // those that requests with this key can have
	ofTier    bool     // only tiers apply the limit
	partOf    string   // the form of the key, if the name is only one of its parts
	ofAddress bool     // the key is the address of a request that has a caller too
	countsBy  string   // the form of the key, if a rules file counts something other than callers by it
	anyCost   bool     // the program computes each request's cost, and some have cost more than 1
}

// A wait is the time until some denied requests pass.
type wait struct {
	requests
	seconds float64 // or +Inf
}

func (r *lookupRow) used() bool     { return r.Usage != nil && r.Used > 0 }
func (r *lookupRow) hasState() bool { return !r.Common && (r.used() || r.Banned || r.Rate != "") }

// blocksAll reports whether the limit allows no request of any caller that has no rate of its own.
func (r *lookupRow) blocksAll() bool { return isBlocked(r.target.Base) && r.Rate == "" }

// applies reports whether the limit decides any of the caller's requests.
func (r *lookupRow) applies() bool { return r.Listed != api.ListedAllow && !r.Unapplied }

// mayBeUsed reports whether the row shows that the caller exists, or could not be read in full.
func (r *lookupRow) mayBeUsed() bool {
	unknown := r.Usage == nil || r.Source == stint.SourceFallback
	return r.hasState() || !r.Common && (unknown || r.WouldDeny || r.RecentlyDenied)
}

// where returns the rows that match, or nil.
func where(rows []*lookupRow, match func(*lookupRow) bool) (found []*lookupRow) {
	for _, r := range rows {
		if match(r) {
			found = append(found, r)
		}
	}
	return found
}

// keyState reads the row of one key.
func (d *Daemon) keyState(ctx context.Context, c *candidate) *lookupRow {
	row := &lookupRow{target: c.Target}
	row.KeyState = api.KeyState{PeekResponse: d.peekKey(ctx, &c.Target, 1), Key: d.shownKey(&c.Target), LimitRate: c.Base.WithName("").String()}
	if len(row.Key) > sample.NameBytes {
		row.Key = redact.Label(c.Key)
	}
	row.Limit, row.Secret = limitname.Of(c.Limit), c.Secret
	d.describeTemporary(&c.Target, &row.PeekResponse)
	row.condition = d.qualifyDenial(row.Limit, &row.PeekResponse)
	row.BanLeft = d.banLeft(ctx, c.Target, &row.Decision)
	// A peek can pass while requests keep failing: they cost more than it does, or the limit refills between bursts.
	row.RecentlyDenied = row.OK && !c.DryRun && d.recentlyDenied(&c.Target)
	if until := d.downgradeWait(ctx, c.Counting(d.node), c.Key); !until.IsZero() {
		row.Warn("its requests have named different plans, so any downgrade waits until " + until.Format(time.RFC3339) + ", or longer while some still name this one")
	}
	if own, err := stint.ParseLimit(row.Rate); err == nil {
		row.Rate = own.WithName("").String()
	}
	return row
}

// qualifyRow finds out which requests a row of n denies, and for how long.
func (d *Daemon) qualifyRow(ctx context.Context, row *lookupRow, n *naming, files cases) {
	ofRow := n.counts
	if row.Common {
		ofRow = func(t keyform.Take) bool { return t.Key == "" && t.Limit == row.Limit }
	}
	counted := d.counted(files, n, ofRow)
	row.Unapplied, row.ofTier, row.tiers = !counted.any() && !row.DryRun, n.ofTiers(), files.tiersOf(n)
	row.anyCost = row.MaxCost > 0 && d.forms.Costly(row.Limit).Load()
	if countsNoCaller(n.uses) {
		row.countsBy = n.forms()
	}

	// Each pass finds the denied requests that cost more than those of the pass before.
	for above := row.MaxCost; !row.OK || row.MaxCost > 0 && row.Source != stint.SourceFallback; {
		cheapest := int64(math.MaxInt64)
		denied := d.counted(files, n, func(t keyform.Take) bool {
			if ofRow(t) && t.N > above {
				cheapest = min(cheapest, t.N)
			}
			return ofRow(t) && t.N > above
		})
		if row.OK || row.waits != nil {
			if denied = (requests{cases: denied.cases}); !denied.any() {
				break
			}
		}
		seconds := d.waitOf(ctx, row, cheapest)
		if row.waits == nil {
			row.denies = denied
		}
		if row.waits == nil || roughly(seconds) != roughly(row.waits[len(row.waits)-1].seconds) {
			row.waits = append(row.waits, wait{denied, seconds})
		}
		above = cheapest
	}

	_, overridden := d.node.Override(n.key().Key, n.key().Counting(d.node))
	isChanged := (row.Banned || overridden) && !row.Common
	if isChanged && n.markIfNotAddress() && d.hides(n.key()) {
		row.Key = d.shownKey(n.key())
	}
}

// waitOf returns the seconds until row allows a request of that cost, or +Inf. The highest cost stands for an unknown one.
func (d *Daemon) waitOf(ctx context.Context, row *lookupRow, cost int64) float64 {
	seconds := row.RetryAfter
	if cost > 1 && cost < math.MaxInt64 && row.Usage != nil {
		seconds = d.peekAt(ctx, &row.target, cost).RetryAfter
	}
	switch {
	case seconds >= 0:
		return seconds
	case row.Temporary:
		return time.Until(row.RateUntil).Seconds()
	}
	return math.Inf(1)
}

// banLeft returns the seconds until the ban of t ends, or 0 if it has none. A peek of no events waits for
// nothing else, unless the key is in debt.
func (d *Daemon) banLeft(ctx context.Context, t rules.Target, dec *api.Decision) float64 {
	if !dec.Banned && !dec.WouldDeny {
		return 0
	}
	t.DryRun = false // a dry run's decision never reports a ban
	if peek := d.peekAt(ctx, &t, 0); peek.Banned {
		return max(peek.RetryAfter, 0)
	}
	return 0
}

// recentlyDenied reports whether this node has denied t in the last one to two minutes.
func (d *Daemon) recentlyDenied(t *rules.Target) bool {
	limit := limitname.Of(t.Counting(d.node))
	if !slices.Contains(d.forms.Denied(limit), t.Key) {
		return false
	}
	// That list has whole keys, but a quiet node keeps them for days. The top list expires.
	shown := d.node.ShownKey(t.Key, t.Limit)
	shown = shown[:min(len(shown), sample.NameBytes)]
	return slices.ContainsFunc(d.node.TopDenied(math.MaxInt), func(k stint.DeniedKey) bool { return k.Limit == limit && k.Key == shown })
}
