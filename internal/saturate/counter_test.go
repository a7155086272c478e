package saturate

import (
	"math"
	"sync"
	"testing"
)

func TestCounter(t *testing.T) {
	var c Counter
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range int64(3000) {
				c.Add(i % 3)
			}
		})
	}
	wg.Wait()
	if got := c.Swap(math.MaxInt64 - 1); got != 12000 {
		t.Errorf("after concurrent adds: got %d, want 12000", got)
	}
	c.Add(2)
	if got := c.Load(); got != math.MaxInt64 {
		t.Errorf("after overflow: got %d, want MaxInt64", got)
	}
}
