package metrics_test

import (
	"fmt"
	"maps"
	"sync"
	"testing"
	"unsafe"

	"github.com/stint-go/stint/metrics"
)

func TestTally(t *testing.T) {
	var tally metrics.Tally
	if got := tally.Counts(); len(got) != 0 {
		t.Errorf("an empty one: %v", got)
	}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for i := range 300 {
				tally.Add(fmt.Sprint("l", i%3), int64(1+i%3))
			}
		})
	}
	wg.Wait()
	if got, want := tally.Counts(), map[string]int64{"l0": 800, "l1": 1600, "l2": 2400}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTallyCopiesABorrowedName(t *testing.T) {
	var tally metrics.Tally
	buffer := []byte("api")
	tally.Add(unsafe.String(&buffer[0], len(buffer)), 1)
	copy(buffer, "web")
	if got, want := tally.Counts(), map[string]int64{"api": 1}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
