package engine

import (
	"testing"

	"github.com/stint-go/stint/gossip"
)

func TestResetHistoryIsBounded(t *testing.T) {
	for _, keys := range []uint64{1, 100_000} {
		var h resetHistory
		for i := range uint64(100_000) {
			if n := h.add(&gossip.Reset{Origin: 1, Hash: i % keys, N: 5}, 3); n != 0 {
				t.Fatalf("a node's successive resets overlap by %d", n)
			}
		}
		bytes := 0
		for _, generation := range []map[resetKey][]*gossip.Reset{h.newer, h.older} {
			for _, resets := range generation {
				bytes += sizeOfResets(resets)
			}
		}
		if bytes > 2*generationSize+1024 {
			t.Errorf("%d keys: the history has %d bytes", keys, bytes)
		}
	}
}
