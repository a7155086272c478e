package persist

import (
	"errors"
	"fmt"

	"github.com/stint-go/stint/internal/engine/persist/statefile"
)

// checkOtherSeed returns why the node must not start with an intact file that has another hash seed, or nil if
// the file has no data. Rows cannot be converted, because they hold only the hashes of their keys. A new seed is
// usually an accident that reaches every node, so no peer would have the counts either.
func checkOtherSeed(cfg Config, fileSeed uint64) error {
	// A new replica with the wrong seed saves an empty file, which must not block the corrected deploy.
	if statefile.Read(cfg.Path, fileSeed, emptyCheck{}) == nil {
		return nil
	}

	remedy := "restore the seed line of the key file (HashSeed) or, if there was none, the label (STINT_LABEL)"
	if fileSeed == cfg.DefaultSeed {
		remedy = `remove the seed line from the key file (HashSeed); if nodes without a key are still running, ` +
			`follow "Turning encryption on" in SECURITY.md`
	}
	return fmt.Errorf("written with another hash seed: to keep its counts, %s; "+
		"to start without them, delete the state file or choose another path (STINT_STATE, --state)", remedy)
}

var errNotEmpty = errors.New("the state file has data")

// emptyCheck is a [statefile.Visitor] that fails at the first count, hold, ban or override.
type emptyCheck struct{}

func (emptyCheck) Header(statefile.Header) error { return nil }
func (emptyCheck) Limit(statefile.Limit) error   { return nil }
func (emptyCheck) Part(*statefile.Part) error    { return nil }
func (emptyCheck) Row(*statefile.Row) error      { return errNotEmpty }

func (emptyCheck) Register(reg *statefile.Register) error {
	if reg.Kind == basisKind || reg.Kind == provenanceKind {
		return nil
	}
	return errNotEmpty
}
