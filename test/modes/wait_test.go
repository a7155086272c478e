package modes_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// Callers arrive five times as fast as the limit serves them, and most cancel. The others must get the
// limit's rate, and no more in any second.
func TestCanceledWaitersKeepThePace(t *testing.T) {
	testkit.Long(t)
	const length, perSecond = 12 * time.Second, 5
	for row, v := range variants {
		if v.has(allowsAll | deniesAll) {
			continue
		}
		tests := []struct {
			rate string
			most int // in one second
		}{
			{"300/min algorithm=leaky-bucket", perSecond}, {"5/s burst=1", perSecond}, {"5/s algorithm=sliding-log", perSecond},
			{"5/s algorithm=fixed-window", 2 * perSecond}, {"5/s algorithm=sliding-window", 2 * perSecond},
		}
		one := tests[row%len(tests):][:1] // the variants take turns with the algorithms
		for _, tc := range testkit.Size(one, tests, tests) {
			t.Run(v.name+"/"+tc.rate, func(t *testing.T) {
				var e environment
				if strings.HasPrefix(v.name, "strict") && !v.has(storeErrors) {
					e.redis = redistest.Start(t).VirtualClient()
				}
				nodetest.Run(t, func(r *nodetest.Rig) {
					e.Rig = r
					nodes := v.setUp(&e)
					if strings.Contains(v.options, "mode=local") {
						nodes = nodes[:1]
					}
					served := waitAndCancel(r, nodes, tc.rate+" "+v.options, length)
					least := int(length.Seconds()) * perSecond * 9 / 10
					if len(served) < least {
						t.Errorf("served %d in %v, want at least %d", len(served), length, least)
					}
					most := tc.most
					if v.name == "shared" { // callers that arrive within the replication lag can take the same event
						most += len(nodes) - 1
					}
					for i := range len(served) - most {
						if span := served[i+most].Sub(served[i]); span < 890*time.Millisecond {
							t.Errorf("served %d in %v, want at most %d a second", most+1, span, most)
							break
						}
					}
				})
			})
		}
	}
}

// waitAndCancel returns the sorted times at which callers were served.
func waitAndCancel(r *nodetest.Rig, nodes []*stint.Node, text string, length time.Duration) (served []time.Time) {
	l, err := stint.ParseLimit(text)
	if err != nil {
		r.Fatal(err)
	}
	var mu sync.Mutex
	var callers sync.WaitGroup
	random := testkit.Rand(r)
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(time.Duration(random.Int64N(80e6))) {
		node := nodes[random.IntN(len(nodes))]
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(time.Duration(1e9+random.Int64N(2e9)), cancel)
		callers.Go(func() {
			err := node.Wait(ctx, "ann", l.WithName("paced"), 1)
			if err != nil && !errors.Is(err, context.Canceled) {
				r.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				served = append(served, time.Now())
			}
		})
	}
	callers.Wait()
	slices.SortFunc(served, time.Time.Compare)
	return served
}

func TestCanceledWaiterLeavesItsPlaceToTheNext(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l := r.Standalone().Limiter(stint.PerMinute(60).WithAlgorithm(stint.LeakyBucket))
		start, left := time.Now(), make([]time.Duration, 4)
		canceled, cancel := context.WithCancel(r.Context())
		defer cancel()
		var callers sync.WaitGroup
		for i, ctx := range []context.Context{r.Context(), canceled, r.Context(), r.Context()} {
			if i == 3 {
				cancel()
			}
			callers.Go(func() {
				if l.Wait(ctx, "ann", 1) == nil {
					left[i] = time.Since(start)
				}
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()
		if want := []time.Duration{0, 0, time.Second, 2 * time.Second}; !slices.Equal(left, want) {
			t.Errorf("callers left after %v, want %v", left, want)
		}
	})
}
