package replica

import (
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// Setting returns a definition for [Engine.Define] that peers only compare with their own. No
// version enforces it, because its ID is not that of its name.
func Setting(name, text string) gossip.Definition {
	return gossip.Definition{ID: table.ID(name + " setting"), Text: text}
}

func isSetting(d gossip.Definition) bool { return d.Name == "" }

// Announced returns the text of a peer's own definition or [Setting] with the given ID.
func (e *Engine) Announced(peer, id uint64) (text string, ok bool) {
	return e.ledger.Announced(peer, id)
}

// Redefinitions returns a number that grows whenever this node or a peer announces a definition.
func (e *Engine) Redefinitions() uint64 { return e.ledger.Redefinitions() }
