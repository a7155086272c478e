package strict

import "github.com/stint-go/stint"

// A node would silently ignore an optional method whose signature has changed.
var _ interface {
	stint.Store
	stint.StoreAttacher
	stint.StoreClaimer
	stint.StoreColocator
	stint.StoreEvictionReporter
	stint.StoreLimitObserver
	stint.StoreLossCounter
	stint.StoreOverrideSettler
	stint.StoreProber
	stint.StoreRefresher
	stint.StoreRenewer
	stint.Taker
} = (*Store)(nil)
