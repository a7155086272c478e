package stint

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/testkit"
)

// disputeResults returns what the comparisons have found for each limit of n, including the learned ones.
func disputeResults(n *Node) map[uint64]string {
	results := make(map[uint64]string)
	n.table.EachLimit(func(l *table.Limit, _, _ int64) { results[l.ID()] = fmt.Sprint(l.Undivided(), l.SkippedOwners()) })
	return results
}

// A node compares only the limits that were announced. Whatever has happened, comparing all of them finds nothing more.
func TestComparingAllLimitsFindsNothingNew(t *testing.T) {
	options := []string{"", "", "ban=1m", "mode=owner", "mode=shared", "mode=local", "mode=owner on_failure=closed"}
	for seed := range testkit.Size[uint64](2, 20, 200) {
		testkit.Bubble(t, func(t *testing.T) {
			random, network := rand.New(rand.NewPCG(seed, 1)), memnet.New(seed)
			hosts := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
			nodes := make([]*Node, len(hosts))
			open := func(i int) {
				n, err := Open(Config{
					Name: hosts[i], Bind: ":7946", Join: []string{hosts[0] + ":7946", hosts[1] + ":7946"}, Transport: network.Host(hosts[i]),
					MaxKeys: 1000, Logger: slog.New(slog.DiscardHandler),
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(n.Stop)
				n.Limiter(PerMinute(5)) // nothing is compared until some limit has owners
				nodes[i] = n
			}
			for i := range nodes {
				open(i)
			}

			for step := range 40 {
				for range 1 + random.IntN(3) {
					switch i := random.IntN(len(nodes)); random.IntN(20) {
					case 0:
						nodes[i].Close(t.Context())
						open(i)
					case 1:
						network.Split(hosts[i])
						time.Sleep(time.Duration(random.IntN(15)) * time.Second)
					default:
						name := []string{"", "name=a", "name=b", fmt.Sprint("name=c", step/4)}[random.IntN(4)]
						l, err := ParseLimit(fmt.Sprintf("%d/min %s %s", 10+random.IntN(2), options[random.IntN(len(options))], name))
						if err != nil {
							t.Fatal(err)
						}
						nodes[i].Limiter(l)
						if err := nodes[i].SetLimit(l); err != nil && l.Name != "" {
							t.Fatal(err)
						}
					}
					time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
				}
				network.Heal()
				time.Sleep(time.Second)
				synctest.Wait()

				for i, n := range nodes {
					got := disputeResults(n)
					n.withEngine(func(int64) { n.disputes.comparedView = nil })
					n.disputes.due.Store(true)
					n.checkDisputes()
					if want := disputeResults(n); !maps.Equal(got, want) {
						t.Fatalf("seed %d, step %d, node %d: got %v, want %v", seed, step, i, got, want)
					}
				}
			}
		})
	}
}
