package replica

import (
	"maps"

	"github.com/stint-go/stint/gossip/update"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// A key's usage can overtake the override that has permitted it, because they can come from different origins. The
// bucket then bounds its debt by the old rate, and discards the rest. The rule is that a node ends as if the override
// had arrived when it was written: what the node has discarded since then counts again.
//
// For example, B raises a key from 10 to 500 a day, and C allows 400 events. A gets those first, and keeps 30. It adds
// the other 370 when the override arrives (TestUsageThatOvertakesItsOverride).

const (
	discardTTL  = busyTTL
	maxDiscards = 1 << 14 // repair corrects any further keys
)

// A discard is the usage of a key that its bucket has had no room for.
type discard struct {
	events float64
	start  int64 // when the first of them were taken
	at     int64 // when the first of them were discarded
}

// discards holds the recent discard of each key.
type discards struct {
	keys    map[keyID]discard
	sweptAt int64
}

func (d *discards) add(key keyID, more discard) {
	if more.events <= 0 {
		return
	}
	if old, known := d.keys[key]; known {
		old.events += more.events
		d.keys[key] = old
		return
	}
	if d.keys == nil {
		d.keys = make(map[keyID]discard)
	}
	if len(d.keys) < maxDiscards {
		d.keys[key] = more
	}
}

func (d *discards) expire(now int64) {
	if now-d.sweptAt < second {
		return
	}
	d.sweptAt = now
	maps.DeleteFunc(d.keys, func(_ keyID, old discard) bool { return now-old.at > discardTTL })
	if len(d.keys) == 0 {
		d.keys = nil
	}
}

// recountDiscard follows the installation of o. It charges what o's key has discarded since o was written. before is
// the definition that has kept the key's usage until now.
func (e *Engine) recountDiscard(now int64, l *table.Limit, o *update.Override, before table.Def) {
	key, after := keyID{l.ID(), o.Hash}, l.UsageDef(o.Hash, now)
	if *after == before {
		return
	}
	d := e.discards.keys[key]
	delete(e.discards.keys, key)
	written := saturate.Sub(int64(o.Version), e.table.Wall(0)) // the version is the cluster time of the write
	if d.at <= written || before.Kind != table.Bucket || after.Kind != table.Bucket {
		return
	}

	// The bucket has refilled at the old rate in the meantime. What the new one would have added must deny nothing.
	faster := max(after.Bucket.PerSecond()-before.Bucket.PerSecond(), 0)
	d.events -= faster * float64(max(now-max(d.start, written), 0)) / 1e9
	if d.events > 0 {
		d.events = e.table.ChargeDiscarded(l, o.Hash, now, d.events)
		e.discards.add(key, d) // a further override may be on its way
	}
}
