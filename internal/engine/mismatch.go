package engine

import (
	"fmt"
	"time"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// mismatchLogInterval is the minimum time between mismatch warnings, of which a rollout
// can cause many.
const mismatchLogInterval = time.Minute

// warnMismatch logs that a peer defines a limit differently. That is expected only during a
// rollout.
func (e *Engine) warnMismatch(now int64, d gossip.Definition, def table.Def) {
	l := e.table.Lookup(d.ID)
	if def.Kind == table.Unknown || l == nil || !l.Defined() || !l.Def().Shared {
		return
	}
	own := e.definitions[d.ID].Text
	if d.Text == own || def == *l.Def() || !e.mismatchLogs.AllowN(time.Unix(0, now), 1) {
		return
	}
	e.cfg.Note(gossip.Note{Text: fmt.Sprintf("limit %s is %s here and %s at a peer: each node enforces its own definition", d.Name, own, d.Text)})
}
