// Package owner_test tests mode owner on clusters that run in fake time.
package owner_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

var login = stint.Limit{Name: "login", Events: 5, Per: 15 * time.Minute, Mode: stint.Owner}

// logins returns login with each algorithm.
func logins() (all []stint.Limit) {
	for _, a := range nodetest.Algorithms {
		all = append(all, login.WithAlgorithm(a).WithName(a.String()))
	}
	return all
}

// outcome counts takes.
type outcome struct{ allowed, fallbacks int }

var exact = outcome{allowed: 5}

// burst makes perNode takes at every node at one instant. An error fails the test.
func burst(r *nodetest.Rig, nodes []*stint.Node, key string, l stint.Limit, perNode int) (o outcome) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range perNode * len(nodes) {
		wg.Go(func() {
			d, err := nodes[i%len(nodes)].Take(r.Context(), key, l, 1)
			if err != nil {
				r.Errorf("take of %s: %v", key, err)
			}
			mu.Lock()
			defer mu.Unlock()
			if d.OK {
				o.allowed++
			}
			if d.Source == stint.SourceFallback {
				o.fallbacks++
			}
		})
	}
	wg.Wait()
	return o
}

// ownedKeys returns count keys that node owns. Only the owner allows a take in no fake time.
func ownedKeys(r *nodetest.Rig, node *stint.Node, count int) (keys []string) {
	r.Helper()
	for i := 0; len(keys) < count; i++ {
		if i > 200*count {
			r.Fatalf("%s owns only %d of %d keys", node.Name(), len(keys), i)
		}
		key, start := fmt.Sprint(node.Name(), "-", i), time.Now()
		if d := node.Allow(key, login.WithName("probe")); d.OK && d.Source != stint.SourceFallback && time.Since(start) == 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

// define declares l and lets the nodes connect, so that a later take costs one round trip.
func define(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit) {
	for _, n := range nodes {
		n.Limiter(l)
	}
	r.Sync()
}

func TestSimultaneousBurst(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(10)
		for _, l := range logins() {
			for i := range 20 {
				if got := burst(r, nodes, fmt.Sprint(i), l, 5); got != exact {
					r.Errorf("%s, key %d: got %+v, want %+v", l, i, got, exact)
				}
			}
		}
		if got := burst(r, nodes, "k", login.WithMode(stint.Shared), 5); got.allowed != 50 {
			r.Errorf("mode shared allowed %d, want 50 of a simultaneous burst", got.allowed)
		}
	})
}
