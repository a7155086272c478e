package cluster

import (
	"bytes"
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
)

// With a long probe interval, an unanswered announcement outlasts the graceful leave.
func TestCloseWaitsForAnnouncements(t *testing.T) {
	withNetwork(t, func(env *testNetwork) {
		const probeInterval = 10 * time.Second
		a := env.startWithConfig("10.0.0.1", idA, Config{Bind: ":7946", ProbeInterval: probeInterval})
		b := env.startWithConfig("10.0.0.2", idB, Config{Bind: ":7946", ProbeInterval: probeInterval, Join: []string{a.Addr()}})
		env.waitFor(5*time.Second, "the nodes are linked", func() bool { return a.linkedTo(idB) && b.linkedTo(idA) })
		env.net.SetFaults(memnet.Faults{Loss: 1})

		start := time.Now()
		if err := a.Close(context.Background()); err != nil {
			env.Fatal(err)
		}
		// The lossy link and leaveTimeout take 3 s. The ping's half interval must overlap the wait for the last probe.
		if took, tooLong := time.Since(start), probeInterval*3/2; took >= tooLong {
			env.Errorf("Close took %v, want less than %v", took, tooLong)
		}
		stacks := make([]byte, 1<<20)
		if stacks = stacks[:runtime.Stack(stacks, true)]; bytes.Contains(stacks, []byte("leaveMemberlist")) {
			env.Errorf("an announcement is still running:\n%s", stacks)
		}
	})
}
