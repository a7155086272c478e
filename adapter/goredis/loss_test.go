package goredis

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

func TestLossOfEachShard(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := redistest.StartCluster(t, false, "--cluster-node-timeout", "15000")
	own, err := strict.Open(c.URL(), &strict.Options{Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	stores := map[string]*strict.Store{"Open": own, "go-redis": store(t, redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs(c.Primaries)}))}
	seen := make(map[string]int64)
	expect := func(event string, loss bool) {
		t.Helper()
		for name, s := range stores {
			var losses int64
			testkit.Eventually(t, 30*time.Second, "the markers are read", func() bool {
				losses, err = s.DataLosses(t.Context())
				return err == nil
			})
			if got := losses > seen[name]; got != loss {
				t.Errorf("%s, %s: loss reported = %v, want %v", name, event, got, loss)
			}
			seen[name] = losses
		}
	}
	expect("start", false)
	for _, p := range c.Primaries {
		p.Do("FLUSHALL")
		expect("an emptied shard", true)
	}
	from, to := c.Primaries[0], c.Primaries[1]
	slot := c.Slot(strings.Join(from.Ask("KEYS", "*marker*probe*"), ""))
	for range 2 {
		c.Move(slot, from, to, nil)
		expect("resharding", false)
		expect("after resharding", false)
		from, to = to, from
	}
}
