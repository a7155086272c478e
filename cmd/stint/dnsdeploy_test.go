//go:build unix

package main

import (
	"fmt"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
)

// TestDeployWithDNSSeed replaces both daemons of a cluster in turn, under traffic and without
// surge. Each replacement has a new name and address, and can find its peer only through DNS.
func TestDeployWithDNSSeed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const (
		seedName   = "peers.stint.test."
		quota      = 1_000_000
		startDelay = 8 * time.Second // by then the survivor has stopped looking the seed up every second
	)
	ips := []string{"127.0.0.11", "127.0.0.12", "127.0.0.13", "127.0.0.14"}
	for _, ip := range ips {
		testkit.RequireLoopback(t, ip)
	}
	port := fmt.Sprint(testkit.FreePort(t))
	dns := startDNSServer(t, seedName)
	command := []string{"env", dnsServerVariable + "=" + dns.addr, "stint"}
	limit := fmt.Sprintf("--limit=api=%d/%s algorithm=fixed-window", quota, window(5*time.Minute))
	history := fleet.NewHistory(keys("api", 200)...)
	load := &fleet.Load{History: history, Keys: indices(len(history.Keys)), Rate: 200, Clients: 2, Seed: testkit.Seed(t)}

	// A fleet passes the addresses of its nodes to the next one as seeds, so each daemon has its own.
	start := func(slot int) *fleet.Node {
		t.Helper()
		own := fleet.New(fleet.Config{Command: command, Log: func(line string) { t.Log(line) }})
		t.Cleanup(own.Close)
		dns.add(ips[slot])
		n, err := own.Start(slot, limit, "--gossip", net.JoinHostPort(ips[slot], port), "--join", "dns+"+seedName+":"+port)
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, 30*time.Second, n.Name+" is ready", n.Ready)
		load.Attach(n)
		return n
	}
	defer load.Stop()

	nodes := []*fleet.Node{start(0), start(1)}
	testkit.Eventually(t, 10*time.Second, "both daemons have served takes as one cluster", func() bool {
		return history.Totals()[fleet.Admitted] >= 500 && !slices.ContainsFunc(nodes, func(n *fleet.Node) bool {
			s, err := n.Stats()
			return err != nil || len(s.Peers) != 1 || !s.Peers[0].InSession // under traffic, some update may always be in flight
		})
	})
	for i, old := range nodes {
		load.Detach(old)
		dns.remove(ips[old.Slot])
		if err := old.Terminate(); err != nil {
			t.Fatalf("%s: %v, want exit code 0", old.Name, err)
		}
		if i < testkit.Size(1, 2, 2) {
			time.Sleep(startDelay)
		}
		nodes[i] = start(len(nodes) + i)
	}
	time.Sleep(time.Second) // for traffic on the last replacement
	load.Stop()

	if err := history.Fault(); err != nil {
		t.Fatalf("a take got no decision: %v", err)
	}
	tally := map[fleet.Key]int64{}
	for _, s := range history.Spends() {
		if s.Outcome != fleet.Admitted {
			t.Fatalf("%v was denied below its limit", history.Keys[s.Key])
		}
		tally[history.Keys[s.Key]] += s.N
	}
	for _, n := range nodes {
		var mismatch error
		testkit.Poll(3*time.Second, func() bool {
			mismatch = compareWithTally(n, tally, quota)
			return mismatch == nil
		})
		if mismatch != nil {
			t.Errorf("%s: %v", n.Name, mismatch)
		}
		if out, err := exec.Command("stint", "doctor", "--server", n.HTTP).CombinedOutput(); err != nil {
			t.Errorf("stint doctor: %v\n%s", err, out)
		}
	}
}

// compareWithTally returns an error unless n has counted exactly the events in tally.
func compareWithTally(n *fleet.Node, tally map[fleet.Key]int64, quota int64) error {
	var differing, counted, allowed int64
	for k, want := range tally {
		remaining, err := n.Remaining(k.Limit, k.Key)
		if err != nil {
			return err
		}
		used := quota - remaining
		if used != want {
			differing++
		}
		counted += used
		allowed += want
	}
	if differing > 0 {
		return fmt.Errorf("%d of %d keys differ: counted %d events, callers were allowed %d", differing, len(tally), counted, allowed)
	}
	return nil
}
