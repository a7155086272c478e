package stint

import (
	"errors"

	"github.com/stint-go/stint/internal/table"
)

// Errors that a caller may want to tell apart with errors.Is. A refused take is
// none of them: it is a Decision whose OK is false.
var (
	// ErrTooManyLimits is returned when a limit would be one more than
	// Config.MaxLimits. Limits are few and keys are many: what differs from
	// user to user belongs into the key.
	ErrTooManyLimits = table.ErrTooManyLimits

	// ErrClosed is returned by Node.Ready once Close is called, and by a client
	// that is closed. Takes and all other verbs of a node go on after Close, from
	// its own count, and no peer hears of them.
	ErrClosed = errors.New("the node is closed: open a new one")

	// ErrUnknownLimit is returned when a limit is asked for by a name that
	// nobody has defined.
	ErrUnknownLimit = errors.New("unknown limit: define it first, with SetLimit or --limit NAME=SPEC")

	// ErrNoStore is returned for a limit in mode Strict by a node whose
	// Config.Strict is nil.
	ErrNoStore = errors.New("mode strict needs a store: set Config.Strict (stint serve --redis URL), or use mode shared or local")
)
