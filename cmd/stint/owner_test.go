//go:build unix

package main

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cmd/stint/internal/fleet"
	"github.com/stint-go/stint/internal/api"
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
		ally: startFleet(t, nil, 10, append(flags, "--max-keys=100000")...),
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

// checkExhausted checks that every node denies the first count keys.
func (f *ownerFleet) checkExhausted(count int) {
	for key := range count {
		if allowed, _ := f.burst(f.Nodes(), key, 1); allowed != 0 {
			f.t.Errorf("exhausted key %d allowed %d", key, allowed)
		}
	}
}

func TestOwnerRollingReplacement(t *testing.T) {
	// The long timeouts keep a busy machine from looking like a failed node.
	f := startOwnerFleet(t, "--strict-timeout=5s", "--probe-interval=1s")
	for range 25 {
		f.exhaustNext(f.Nodes(), 5)
	}
	for i, old := range f.Nodes() {
		serving, replaced := f.Nodes()[1:], make(chan error, 1)
		f.http.CloseIdleConnections() // a connection that was never used delays shutdown
		go func() {
			added, err := f.Start(11 + i)
			if err == nil {
				_, err = fleet.Await(20*time.Second, added.Ready)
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
	f.checkExhausted(f.keys)
	t.Logf("checked %d keys", f.keys)
}

// The recovery time depends on the machine's load, so test/owner asserts it in fake time.
func TestOwnerKilled(t *testing.T) {
	const sample = 100 // enough keys for every node to own some
	f := startOwnerFleet(t, "--strict-timeout=1s")
	for range sample {
		f.exhaustNext(f.Nodes(), 1)
	}
	f.settle(20 * time.Second)
	killed := time.Now()
	f.Kill(f.Nodes()[0])
	var outage sync.WaitGroup
	defer outage.Wait()
	outage.Go(func() { f.checkExhausted(sample) })

	var recovery time.Duration
	for exact := 0; exact < sample; f.keys++ {
		exact++
		if allowed, fallbacks := f.burst(f.Nodes(), f.keys, 1); allowed != 5 || fallbacks != 0 {
			exact, recovery = 0, time.Since(killed)
		}
		if recovery > 20*time.Second {
			t.Fatalf("still inexact %v after the crash", recovery)
		}
		time.Sleep(5 * time.Millisecond)
	}
	t.Logf("exact again after %v", recovery)
	f.checkExhausted(sample)
}
