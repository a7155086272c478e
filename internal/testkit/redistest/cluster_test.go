package redistest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// TestCluster checks live slot migration and failover.
func TestCluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := StartCluster(t, true)
	if got, err := Do(c.Primaries[0].Addr(), "SET", "{x}1", "one"); err != nil || !strings.HasPrefix(got, "-MOVED") {
		t.Errorf("got %q, %v for a key of slot %d", got, err, c.Slot("x"))
	}
	owner := c.Primaries[c.Slot("x")*3/slots]
	for i := range 250 {
		owner.Do("SET", fmt.Sprint("{x}", i), "v")
	}
	next := c.Primaries[(c.Slot("x")*3/slots+1)%3]
	var stages []int
	c.Move(c.Slot("x"), owner, next, func(stage int) {
		stages = append(stages, stage)
		want := []string{"$1", "", "-ASK", "-MOVED"}[stage]
		if got, err := Do(owner.Addr(), "GET", "{x}7"); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("stage %d: got %q, %v, want %s", stage, got, err, want)
		}
	})
	if got := next.Ask("GET", "{x}249"); len(stages) != 4 || len(got) != 1 || got[0] != "v" {
		t.Errorf("got %q after stages %v", got, stages)
	}
	c.Failover(0)
	c.Primaries[1].Kill()
	c.Promoted(1)
	if got := c.Replicas[1].Info("cluster_slots_ok", "CLUSTER", "INFO"); got != fmt.Sprint(slots) {
		t.Errorf("%s slots are served", got)
	}
}

// TestSentinel checks that the replica is promoted when the primary is killed.
func TestSentinel(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := StartSentinel(t)
	s.Primary.Do("SET", "a", "1")
	s.Primary.Kill()
	s.Promoted()
	if got := s.Replica.Do("SET", "b", "2"); got != "+OK" {
		t.Errorf("got %q from the new primary, want +OK", got)
	}
}

// TestNoKeyWithoutTTL checks that the scan finds keys that never expire.
func TestNoKeyWithoutTTL(t *testing.T) {
	t.Parallel()
	s := Start(t)
	s.Do("EVAL", "for i = 1, 3000 do redis.call('SET', 'k' .. i, 'v', 'EX', 100) end return 1", "0")
	if got := s.NoKeyWithoutTTL(); got != 3000 {
		t.Errorf("got %d keys, want 3000", got)
	}
	s.Do("SET", "persistent", "v")
	if got := s.Ask("EVAL", scanTTLScript, "0"); len(got) != 2 || got[0] != "3001" || got[1] != "persistent" {
		t.Errorf("got %q, want 3001 keys and the one without a TTL", got)
	}
}
