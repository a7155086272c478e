package engine

import (
	"fmt"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/table"
)

// differsEvery is how often, in ns, an operator hears that limits differ: in a roll-out many do.
const differsEvery = 60_000_000_000

// compare notes that a peer has another limit of the same name: for a while in a roll-out, else
// by mistake.
func (e *Engine) compare(now int64, d gossip.Definition, def table.Def) {
	l := e.table.Lookup(d.ID)
	if def.Kind == table.Unknown || l == nil || !l.Defined() || !l.Def().Shared {
		return
	}
	own := e.texts[d.ID].Text
	if d.Text == own || def == *l.Def() || e.differed != 0 && now-e.differed < differsEvery {
		return
	}
	e.differed = now
	e.cfg.Note(gossip.Note{Text: fmt.Sprintf("limit %s is %s here and %s at a peer: each node enforces its own definition", d.Name, own, d.Text)})
}
