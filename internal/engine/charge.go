package engine

import (
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/table"
)

// chargeLabel marks the record of a charge, whose debt counts in full however late it arrives.
const chargeLabel = "charge"

// ChargeDebt consumes n events that [table.Table.Record] did not apply. It replicates them as a
// hold that is already settled.
func (e *Engine) ChargeDebt(now int64, l *table.Limit, hash uint64, n int64) {
	def, row := l.UsageDef(hash, now), l.MarkFor(hash, now)
	row.N = n
	r := gossip.Record{
		Kind: gossip.RecordHold, Limit: l.ID(), Hash: hash, Maker: e.cfg.Ledger.Incarnation, ID: e.NewHoldID(l),
		N: n, Start: row.Start, Per: row.Per, Label: chargeLabel,
		Until: now + retention(def), // peers accept it for as long as a delta
	}
	if e.ledger.Put(now, r) {
		r, _ = e.ledger.Record(r.Key())
		e.applyHold(now, l, r)
	} else { // too many records: a capped delta is better than none
		e.FreeHoldID(r.ID)
		e.table.Charge(l, hash, now, row, def.Bucket.MaxDebt())
		e.ledger.Append(now, now, []gossip.Entry{entryOf(now, l, hash, row)})
	}
	e.processOutput(now)
}
