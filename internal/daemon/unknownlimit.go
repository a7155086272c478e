package daemon

import (
	"fmt"
	"slices"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/config/yamlfile"
)

// unknownLimitError is [stint.ErrUnknownLimit] with a hint in place of its general advice.
type unknownLimitError struct{ hint string }

func (e unknownLimitError) Error() string { return "unknown limit: " + e.hint }
func (e unknownLimitError) Unwrap() error { return stint.ErrUnknownLimit }

// unknownLimit returns the error for a name that no limit has. It suggests or lists the node's limits.
func (d *Daemon) unknownLimit(name string) error {
	var names []string
	for _, l := range d.listedLimits() {
		if l.Name != "" {
			names = append(names, l.Name)
		}
	}
	if len(names) == 0 {
		return fmt.Errorf("limit %q: %w", name, stint.ErrUnknownLimit)
	}
	slices.Sort(names)
	return fmt.Errorf("limit %q: %w", name, unknownLimitError{yamlfile.OneOf(name, names)})
}
