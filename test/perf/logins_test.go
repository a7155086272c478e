package perf_test

import (
	"context"
	"fmt"
	"math"
	"os"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A remembered login is one key, and takes as much heap as docs/reference/sizing.md says.
func TestHeapOfARememberedLogin(t *testing.T) {
	testkit.Sweep(t)
	if testkit.Race() {
		t.Skip("the race detector changes the size of allocations")
	}
	page, err := os.ReadFile("../../docs/reference/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := testkit.Figure(t, regexp.MustCompile(`about \d+ bytes of heap`).FindString(string(page)))

	const logins, perMinute, tolerance = 100_000, 2000, 0.1
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Open(stint.Config{MaxKeys: logins * 5 / 4})
		guard, err := authlimit.NewPasswords(node, authlimit.Options{RememberFor: 30 * 24 * time.Hour})
		if err != nil {
			r.Fatal(err)
		}
		before := liveHeap()
		for i := range logins {
			attempt := authlimit.Attempt{Address: fmt.Sprintf("240.%d.%d.%d", i>>16, i>>8&255, i&255), Name: fmt.Sprint("user", i), Secret: "right"}
			if err := guard.Check(r.Context(), attempt, func(context.Context) (bool, error) { return true, nil }); err != nil {
				r.Fatal(err)
			}
			if (i+1)%perMinute == 0 {
				time.Sleep(time.Minute) // the node drops the idle keys of the guard's other limits
			}
		}
		each := (liveHeap() - before) / logins
		r.Logf("%.0f bytes per login", each)
		if math.Abs(each-documented) > tolerance*documented {
			r.Errorf("a login takes %.0f bytes, but the page says %v", each, documented)
		}
		if keys := node.Stats().Keys; keys != logins {
			r.Errorf("the node has %d keys, want one for each of %d logins", keys, logins)
		}
	})
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
