package cluster_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// waits takes new keys at their owners on every node while faults runs. It returns the longest wait, and how long after
// the start the last call began that waited for over 400 ms.
func waits(r *nodetest.Rig, nodes []*stint.Node, faults func()) (longest, last time.Duration) {
	limit := nodetest.NoRefill(5).WithMode(stint.Owner)
	var calls sync.WaitGroup
	var mu sync.Mutex
	done := make(chan struct{})
	go func() {
		defer close(done)
		faults()
	}()

	start := time.Now()
	for i := 0; ; i++ {
		select {
		case <-done:
			calls.Wait()
			return longest, last
		case <-time.After(10 * time.Millisecond):
		}
		calls.Go(func() {
			began := time.Now()
			nodetest.CountAllowed(nodes[i%len(nodes)], fmt.Sprint(i), limit, 1)
			waited := time.Since(began)
			mu.Lock()
			defer mu.Unlock()
			longest = max(longest, waited)
			if waited > 400*time.Millisecond {
				last = max(last, began.Sub(start))
			}
		})
	}
}

func TestNetworkFaultsDoNotLengthenWaits(t *testing.T) {
	flap := func(r *nodetest.Rig, cut, healed time.Duration) {
		for range 3 {
			r.Net.Split(nodetest.IP(4))
			time.Sleep(cut)
			r.Net.Heal()
			time.Sleep(healed)
		}
	}
	for name, faults := range map[string]func(r *nodetest.Rig){
		"none":       func(*nodetest.Rig) {},
		"long cuts":  func(r *nodetest.Rig) { flap(r, 2600*time.Millisecond, 20*time.Millisecond) },
		"short cuts": func(r *nodetest.Rig) { flap(r, 900*time.Millisecond, time.Second) },
		"one slow link": func(r *nodetest.Rig) {
			r.Net.SetFaultsBetween(nodetest.IP(0), nodetest.IP(4), memnet.Faults{Delay: 300 * time.Millisecond})
			time.Sleep(4 * time.Second)
		},
		"packet loss": func(r *nodetest.Rig) {
			r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond, Loss: 0.1})
			time.Sleep(8 * time.Second)
			r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond})
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(5)
				during, _ := waits(r, nodes, func() { faults(r) })
				after, last := waits(r, nodes, func() {
					r.Net.Split(nodetest.IP(4))
					time.Sleep(13 * time.Second)
				})
				if longest := max(during, after); longest > 510*time.Millisecond {
					r.Errorf("a call waited %v, want at most 500ms", longest)
				}
				if last > 7*time.Second { // a cut-off node loses its peers one by one, which takes up to 6 s
					r.Errorf("calls still waited %v after the peer had vanished, want at most 7s", last)
				}
				r.Net.Heal()
			})
		})
	}
}
