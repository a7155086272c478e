//go:build unix

package main

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// ownerFleet has a limit of 5 events in mode owner for each algorithm.
type ownerFleet struct {
	*ally
	http *http.Client
	keys int // used so far, numbered from 0
}

func startOwnerFleet(t *testing.T, flags ...string) *ownerFleet {
	for _, a := range nodetest.Algorithms {
		period := "15m"
		if a == stint.FixedWindow || a == stint.SlidingWindow {
			period = window(5 * time.Minute)
		}
		flags = append(flags, fmt.Sprintf("--limit=%s=5/%s algorithm=%[1]s mode=owner", a, period))
	}
	f := &ownerFleet{
		ally: startFleet(t, nil, testkit.Size(6, 10, 10), append(flags, "--max-keys=100000")...),
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}},
	}
	t.Cleanup(f.http.CloseIdleConnections)
	return f
}

// burst makes perNode concurrent takes at every node. The key selects the algorithm.
func (f *ownerFleet) burst(nodes []*fleet.Node, key, perNode int) (allowed, fallbacks int) {
	take := api.NewTake(nodetest.Algorithms[key%len(nodetest.Algorithms)].String(), fmt.Sprint(key), 1)
	decisions := make([]api.Decision, perNode*len(nodes))
	var wg sync.WaitGroup
	for i := range decisions {
		wg.Go(func() {
			c := api.Client{BaseURL: "http://" + nodes[i%len(nodes)].HTTP, HTTP: f.http}
			if _, err := c.Do(f.t.Context(), http.MethodPost, "/v1/take", take, &decisions[i]); err != nil {
				f.t.Errorf("key %d: %v", key, err)
			}
		})
	}
	wg.Wait()
	for _, d := range decisions {
		if d.OK {
			allowed++
		}
		if d.Source == stint.SourceFallback {
			fallbacks++
		}
	}
	return allowed, fallbacks
}

// exhaustNext checks that a burst on a new key is exact.
func (f *ownerFleet) exhaustNext(nodes []*fleet.Node, perNode int) {
	if allowed, fallbacks := f.burst(nodes, f.keys, perNode); allowed != 5 || fallbacks != 0 {
		f.t.Errorf("key %d: got %d allowed and %d fallbacks, want 5 and 0", f.keys, allowed, fallbacks)
	}
	f.keys++
}

func TestOwnerRollingReplacement(t *testing.T) {
	testkit.Long(t)
	// The long timeouts keep a busy machine from looking like a failed node.
	f := startOwnerFleet(t, "--strict-timeout=5s", "--probe-interval=1s")
	for range testkit.Size(10, 25, 25) {
		f.exhaustNext(f.Nodes(), 5)
	}
	for i, old := range f.Nodes()[:testkit.Size(2, 10, 10)] {
		serving, replaced := f.Nodes()[1:], make(chan error, 1)
		f.http.CloseIdleConnections() // a connection that was never used delays shutdown
		go func() {
			added, err := f.Start(11 + i)
			if err == nil && !testkit.Poll(20*time.Second, added.Ready) {
				err = fmt.Errorf("%s is not ready after 20 s", added.Name)
			}
			if err == nil {
				err = f.Terminate(old)
			}
			replaced <- err
		}()
		for len(replaced) == 0 {
			f.exhaustNext(serving, 1)
			time.Sleep(5 * time.Millisecond)
		}
		f.must(<-replaced)
	}
	for key := range f.keys {
		if allowed, _ := f.burst(f.Nodes(), key, 1); allowed != 0 {
			t.Errorf("exhausted key %d allowed %d", key, allowed)
		}
	}
	t.Logf("checked %d keys", f.keys)
}

// ownedKeys returns keys that node decides without forwarding. Each has one event used.
func (f *ownerFleet) ownedKeys(node *fleet.Node, count int) (keys []int) {
	for forwarded := int64(0); len(keys) < count; f.keys++ {
		f.burst([]*fleet.Node{node}, f.keys, 1)
		s, err := node.Stats()
		if err != nil || f.keys > 200*count {
			f.t.Fatalf("%s owns %d of %d keys; error %v", node.Name, len(keys), f.keys, err)
		}
		if s.Owner.Forwarded == forwarded {
			keys = append(keys, f.keys)
		}
		forwarded = s.Owner.Forwarded
	}
	return keys
}

// The recovery time depends on the machine's load, so test/owner asserts it in fake time.
func TestOwnerKilled(t *testing.T) {
	testkit.Long(t)
	f := startOwnerFleet(t, "--strict-timeout=5s")
	owner := f.Nodes()[0]
	keys := f.ownedKeys(owner, 21)
	exhausted, partlyUsed, during := keys[:10], keys[10:20], keys[20]
	check := func(keys []int, want int) {
		t.Helper()
		for _, key := range keys {
			if allowed, fallbacks := f.burst(f.Nodes(), key, 1); allowed != want || fallbacks != 0 {
				t.Errorf("key %d: got %d allowed and %d fallbacks, want %d and 0", key, allowed, fallbacks, want)
			}
		}
	}
	check(exhausted, 4)
	f.settle(20 * time.Second)

	killed := time.Now()
	f.Kill(owner)
	allowed, fallbacks := f.burst(f.Nodes(), during, 1)
	if t.Logf("during the outage: %d allowed, %d fallbacks", allowed, fallbacks); allowed < 4 {
		t.Error("want at least 4 allowed")
	}
	check(exhausted, 0)
	f.settle(20 * time.Second)
	t.Logf("every node had dropped the owner after %v", time.Since(killed))
	check(partlyUsed, 4)
	check(keys, 0)
}
