package strict_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A shard is added between two checks. Its server is as young as a restarted one, so only the migration
// tells the two apart.
func TestAtomicSlotMigrationIsNoLoss(t *testing.T) {
	t.Parallel()
	start := func() *redistest.Server {
		return redistest.Version("valkey-server").Start(t, "--cluster-enabled", "yes", "--appendonly", "yes")
	}
	from := start()
	from.Do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	store := openStore(t, from.URL()+"?cluster=true", "")
	losses := func() (n int64) {
		testkit.Eventually(t, patience, "the markers are read", func() bool {
			var err error
			n, err = store.DataLosses(t.Context())
			return err == nil
		})
		return n
	}
	var markers []string
	testkit.Eventually(t, patience, "the shard has a marker", func() bool {
		losses()
		markers = from.Ask("KEYS", "*:marker:*probe*")
		return len(markers) > 0
	})
	marker := markers[0]

	to := start()
	from.Do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(to.Port()))
	testkit.Eventually(t, patience, "the shard has joined", func() bool {
		return from.SeesAsPrimary(to.ID()) && to.Info("cluster_state", "CLUSTER", "INFO") == "ok"
	})
	slot := from.Ask("CLUSTER", "KEYSLOT", marker)[0]
	from.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", to.ID())
	testkit.Eventually(t, patience, "the marker has moved", func() bool {
		reply, _ := redistest.Do(to.Addr(), "EXISTS", marker)
		return reply == ":1"
	})
	before := to.Ask("GET", marker)[0]
	if n := losses(); n != 0 {
		t.Fatalf("got %d losses after the migration, want none", n)
	}
	if to.Ask("GET", marker)[0] == before {
		t.Fatal("the marker was not read on the new shard")
	}

	// The server replays the migration from its append-only file, which must not hide the restart.
	saved := to.Ask("GET", marker)[0]
	to.Stop()
	to.Restart()
	testkit.Eventually(t, patience, "the marker is loaded", func() bool {
		got, err := redistest.Ask(to.Addr(), "GET", marker)
		return err == nil && slices.Equal(got, []string{saved})
	})
	testkit.Eventually(t, patience, "the restart is reported", func() bool { return losses() > 0 })
}
