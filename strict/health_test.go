package strict

import (
	"sync/atomic"
	"testing"
)

func TestEvictionPolicyWhileItChanges(t *testing.T) {
	l, policy := &link{}, "allkeys-lru"
	s := &Store{client: l}
	var done atomic.Bool
	go func() {
		defer done.Store(true)
		for range 2_000_000 {
			l.evicts.Store(&policy)
			l.evicts.Store(nil)
		}
	}()
	for !done.Load() {
		if got := s.EvictionPolicy(); got != "" && got != policy {
			t.Fatalf("got %q, want %q or none", got, policy)
		}
	}
}
