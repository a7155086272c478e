package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A node stops being ready when Close begins, before peers acknowledge.
func TestNotReadyWhileLeaving(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		r.Net.Split(nodetest.IP(1))
		nodes[0].Allow("ann", nodetest.NoRefill(100))
		n := nodes[0]
		ctx, cancel := context.WithTimeout(context.Background(), 400*time.Millisecond) // shorter than failure detection
		defer cancel()
		done := make(chan error)
		go func() { done <- n.Close(ctx) }()
		time.Sleep(200 * time.Millisecond)
		if err := n.Ready(context.Background()); !errors.Is(err, stint.ErrClosed) {
			t.Errorf("Ready during Close = %v, want ErrClosed", err)
		}
		if err := <-done; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close = %v, want DeadlineExceeded", err)
		}
		lost := r.Config(5)
		lost.Join = []string{nodetest.Addr(9)}
		n = r.Open(lost)
		go func() { done <- n.Ready(context.Background()) }()
		time.Sleep(time.Second)
		n.Close(context.Background())
		if err := <-done; !errors.Is(err, stint.ErrClosed) {
			t.Errorf("blocked Ready = %v, want ErrClosed", err)
		}
	})
}

// A node that leaves while joining replicates its usage and blocks no peer.
func TestLeaveWhileJoining(t *testing.T) {
	for _, after := range []time.Duration{0, 20, 100, 200, 300, 400, 600, 900} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(3)
				nodetest.CountAllowed(nodes[0], "ann", nodetest.NoRefill(100), 10)
				r.Sync()
				r.Net.SetFaults(memnet.Faults{Delay: 60 * time.Millisecond})
				n := r.Open(r.Config(3))
				nodetest.CountAllowed(n, "ann", nodetest.NoRefill(100), 5)
				time.Sleep(after * time.Millisecond)
				joined := n.Stats().Nodes == 4
				for _, m := range nodes {
					joined = joined && m.Stats().Nodes == 4
				}
				start := time.Now()
				if err := n.Close(context.Background()); err != nil {
					t.Error(err)
				}
				if took := time.Since(start); took > 8*time.Second {
					t.Errorf("took %v", took)
				}
				r.AwaitCluster(nodes...)
				if joined { // otherwise it had no peers to send to
					r.CheckRemaining(85, "ann", nodetest.NoRefill(100), nodes...)
				}
			})
		})
	}
}

// A joining node gets every count, including the donors' last takes, when donors leave
// before or during state transfer.
func TestDonorsLeave(t *testing.T) {
	testkit.Long(t)
	joining := 0
	for after := range 12 {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(3)
				hourly := hourlyLimits(1000)[2]
				for i := range 1000 {
					nodes[i%3].AllowN(fmt.Sprint("key", i), hourly, 7)
				}
				r.Sync()
				r.Net.SetFaults(memnet.Faults{Delay: 60 * time.Millisecond})
				n := r.Open(r.Config(3))
				r.Eventually(10*time.Second, "the joining node is discovered", func() bool {
					return n.Stats().Nodes == 4 && nodes[0].Stats().Nodes == 4 && nodes[1].Stats().Nodes == 4
				})
				time.Sleep(time.Duration(after) * 120 * time.Millisecond)
				if n.Stats().Joining {
					joining++
				}
				done := make(chan error)
				for _, m := range nodes[:2] {
					m.AllowN("last", hourly, 10)
					go func() { done <- m.Close(context.Background()) }()
				}
				for range nodes[:2] {
					if err := <-done; err != nil {
						t.Error(err)
					}
				}
				r.AwaitCluster(nodes[2], n)
				for i := range 1000 {
					r.CheckRemaining(993, fmt.Sprint("key", i), hourly, nodes[2], n)
				}
				r.CheckRemaining(980, "last", hourly, nodes[2], n)
				if s := n.Stats(); s.Missing > 0 || s.Lost > 0 {
					t.Errorf("missing %d, lost %d", s.Missing, s.Lost)
				}
			})
		})
	}
	if joining < 3 {
		t.Errorf("only %d of 12 runs interrupted the join", joining)
	}
}

// Nodes that leave simultaneously do not wait for each other.
func TestAllLeaveAtOnce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(5)
		for i, n := range nodes {
			nodetest.CountAllowed(n, "ann", nodetest.NoRefill(1000), 10+i)
		}
		done := make(chan error)
		start := time.Now()
		for _, n := range nodes {
			go func() { done <- n.Close(context.Background()) }()
		}
		for range nodes {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// Close waits for a stalled live peer until its context ends. The other peers still get the
// update.
func TestLeaveWithAStalledPeer(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(4)
		r.Net.Cut(nodetest.IP(3), nodetest.IP(0)) // indirect probes keep it alive
		time.Sleep(3 * time.Second)
		nodetest.CountAllowed(nodes[0], "ann", nodetest.NoRefill(100), 10)
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		start := time.Now()
		if err := nodes[0].Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
		if took := time.Since(start); took < 2*time.Second || took > 4*time.Second {
			t.Errorf("took %v with a context of 2s", took)
		}
		r.CheckRemaining(90, "ann", nodetest.NoRefill(100), nodes[1], nodes[2])
	})
}
