// Package limitname gives the packages outside the root the name under which a node knows a limit.
package limitname

import "github.com/stint-go/stint"

// Of returns the Name of l, or its text if it has none. The text omits mode=shared, because peers,
// state files and Redis know an unnamed limit without it.
func Of(l stint.Limit) string {
	if l.Name != "" {
		return l.Name
	}
	if l.Mode == stint.Shared {
		l.Mode = stint.Auto
	}
	return l.String()
}
