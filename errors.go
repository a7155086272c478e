package stint

import (
	"errors"

	"github.com/stint-go/stint/internal/engine/table"
)

// Errors that callers can test for with [errors.Is]. A denied take is not an error: it
// returns a [Decision] whose OK field is false.
var (
	// ErrTooManyLimits is returned when a new limit would exceed [Config.MaxLimits].
	// Put what varies between users in the key, not in the limit.
	ErrTooManyLimits = table.ErrTooManyLimits

	// ErrClosed is returned by [Node.Ready] after [Node.Close], and by a closed
	// client. A closed node's other operations keep working on its own counts, but are
	// not replicated.
	ErrClosed = errors.New("the node is closed: open a new one")

	// ErrUnknownLimit is returned when no limit has the requested name.
	ErrUnknownLimit = errors.New("unknown limit: define it first, with SetLimit or --limit NAME=SPEC")

	// ErrHoldRequired is returned when a [Concurrency] limit is used without a hold.
	ErrHoldRequired = errors.New("a concurrency limit needs a hold, so that its slot can be released: use Hold (POST /v1/hold) or the middleware")

	// ErrNoStore is returned for a [Strict] limit when [Config.Strict] is nil.
	ErrNoStore = errors.New("mode strict needs a store: set Config.Strict (stint serve --redis URL), or use mode shared or local")
)
