package switching

import (
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/stores"
)

// Sethvargo returns a store for github.com/sethvargo/go-limiter. Its Set, Get, Burst and Close differ in details, which the
// godoc of [stores.Sethvargo] gives.
//
// The library's memorystore refills all tokens once per interval, while Stint refills each one an interval after it was
// taken. Low limits therefore allow fewer requests if traffic is irregular, or steadily above the limit. If clients wait
// for the reset time when no tokens remain, set FixedWindow in the configuration, but not for cooldowns.
func Sethvargo(node *stint.Node, name string, n int) (*stores.Sethvargo, error) {
	// was memorystore.New(&memorystore.Config{Tokens: n, Interval: time.Minute})
	store, err := stores.NewSethvargo(node, stores.SethvargoConfig{Name: name, Tokens: uint64(n), Interval: time.Minute})
	return store, err
}
