package authlimit_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/stinttest"
)

// A right password releases some of its holds through gossip, after Check has returned.

func guardsOn(t testing.TB, nodes []*stint.Node, o authlimit.Options) (login func(node, user int, password string) error) {
	var guards []*authlimit.Guard
	for _, n := range nodes {
		g, err := authlimit.NewPasswords(n, o)
		if err != nil {
			t.Fatal(err)
		}
		guards = append(guards, g)
	}
	return func(node, user int, password string) error {
		attempt := authlimit.Attempt{Address: fmt.Sprint("192.0.2.", user), Name: fmt.Sprint("user", user), Secret: password}
		return guards[node].Check(t.Context(), attempt, func(context.Context) (bool, error) { return password == "right", nil })
	}
}

func TestLateReleaseRefundsNoGuess(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		login := guardsOn(r, r.Cluster(3), authlimit.Options{Limit: stint.PerDay(20), PerAddress: stint.PerDay(1000), PerAccount: stint.PerDay(1000)})
		r.Net.SetFaults(memnet.Faults{})
		for peer := 1; peer < 3; peer++ {
			r.Net.SetFaultsBetween(nodetest.IP(0), nodetest.IP(peer), memnet.Faults{Delay: time.Millisecond})
		}
		time.Sleep(time.Second)
		for user := range 30 {
			login(1, user, "typo")
			for range 1 + user%2*4 {
				login(0, user, "right")
			}
			var wrong atomic.Int64
			guess := func(i int) {
				if errors.Is(login(1+i%2, user, fmt.Sprint("guess", i)), authlimit.ErrWrong) {
					wrong.Add(1)
				}
			}
			var guessers sync.WaitGroup
			for i := range 30 {
				guessers.Go(func() { guess(i) })
			}
			guessers.Wait()
			time.Sleep(time.Second)
			for i := range 4 {
				guess(30 + i)
			}
			if wrong.Load() != 20 {
				r.Errorf("user %d: %d guesses, want 20", user, wrong.Load())
			}
		}
	})
}

func TestReleasedHoldsAreNoLocalFailures(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		login := guardsOn(r, nodes, authlimit.Options{Limit: stint.Limit{OnFailure: stint.FailLocal}})
		r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond})
		time.Sleep(time.Second)
		for i := range 8 * 150 {
			login(0, i%8, "right")
		}
		r.Net.Split(nodetest.IP(0))
		var users sync.WaitGroup
		for user := range 8 {
			users.Go(func() {
				if err := login(0, user, "right"); err != nil {
					r.Errorf("user %d: %v", user, err)
				}
			})
		}
		users.Wait()
	})
}

func TestClusterForTestsShowsNoUsageAfterALogin(t *testing.T) {
	nodes := stinttest.Cluster(t, 3)
	login := guardsOn(t, nodes, authlimit.Options{})
	limit, _ := nodes[0].Limit("login-address")
	for user := range 30 {
		login(0, user, "right")
		if u, err := nodes[0].Usage(t.Context(), fmt.Sprint("192.0.2.", user), limit); err != nil || u.Used != 0 {
			t.Errorf("user %d: got %+v, %v, want no usage", user, u, err)
		}
	}
}
