package redistest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// slots is how many there are in a Redis Cluster.
const slots = 16384

// A Cluster is a Redis Cluster of three primaries, each perhaps with a replica. It takes a
// primary for dead after a second without an answer.
type Cluster struct {
	Primaries []*Server
	Replicas  []*Server // of the primary with the same index; none without
	t         testing.TB
}

// StartCluster starts a Redis Cluster, with replicas or without, and returns when each of
// its servers serves.
func StartCluster(t testing.TB, replicas bool, args ...string) *Cluster {
	t.Helper()
	args = append([]string{"--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf", "--cluster-node-timeout", "1000",
		"--cluster-replica-validity-factor", "0", "--repl-diskless-sync-delay", "0"}, args...)
	c := &Cluster{t: t}
	for i := range 3 {
		s := Start(t, args...)
		s.Do("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		s.Do("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(i*slots/3), strconv.Itoa((i+1)*slots/3-1))
		c.Primaries = append(c.Primaries, s)
	}
	for range 3 * b2i(replicas) {
		c.Replicas = append(c.Replicas, Start(t, args...))
	}
	for _, s := range c.servers()[1:] {
		c.Primaries[0].Do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(s.Port()))
	}
	c.await("every server knows the others", func(s *Server) bool {
		return s.Info("cluster_known_nodes", "CLUSTER", "INFO") == strconv.Itoa(len(c.servers()))
	})
	for i, s := range c.Replicas {
		id := c.Primaries[i].ID()
		s.within(patience, "the replica knows its primary", func() bool {
			_, err := Ask(s.Addr(), "CLUSTER", "REPLICATE", id)
			return err == nil
		})
	}
	c.await("every server serves", func(s *Server) bool {
		return s.Info("cluster_state", "CLUSTER", "INFO") == "ok" && s.Info("cluster_slots_ok", "CLUSTER", "INFO") == strconv.Itoa(slots)
	})
	for _, s := range c.Replicas {
		s.within(patience, "the replica is in step", func() bool { return s.Info("master_link_status", "INFO", "replication") == "up" })
	}
	return c
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (c *Cluster) servers() []*Server { return append(c.Primaries[:3:3], c.Replicas...) }

func (c *Cluster) await(what string, cond func(*Server) bool) {
	c.t.Helper()
	for _, s := range c.servers() {
		s.within(patience, what, func() bool { return cond(s) })
	}
}

// URL is what package strict opens.
func (c *Cluster) URL() string {
	var hosts []string
	for _, s := range c.Primaries {
		hosts = append(hosts, s.Addr())
	}
	return "redis://" + strings.Join(hosts, ",") + "?cluster=true"
}

// primary reports whether the server is up and a primary.
func (s *Server) primary() bool {
	return s.Pid() != 0 && s.Info("role", "INFO", "replication") == "master"
}

// ID is the name of a server in its cluster.
func (s *Server) ID() string {
	s.t.Helper()
	return s.Ask("CLUSTER", "MYID")[0]
}

// Slot is the slot of a key.
func (c *Cluster) Slot(key string) int {
	c.t.Helper()
	slot, err := strconv.Atoi(c.Primaries[0].Ask("CLUSTER", "KEYSLOT", key)[0])
	if err != nil {
		c.t.Fatal(err)
	}
	return slot
}

// Move moves a slot from one primary to another, while both serve, key by key, as redis-cli
// does. At each stage, of which there are four, it calls between, if that is not nil: when the
// slot is on its way and no key has gone, when one has, when all have, and when all know.
func (c *Cluster) Move(slot int, from, to *Server, between func(stage int)) {
	c.t.Helper()
	number := strconv.Itoa(slot)
	call := func(stage int) {
		if between != nil {
			between(stage)
		}
	}
	to.Do("CLUSTER", "SETSLOT", number, "IMPORTING", from.ID())
	from.Do("CLUSTER", "SETSLOT", number, "MIGRATING", to.ID())
	call(0)
	for gone := 0; ; gone++ {
		keys := from.Ask("CLUSTER", "GETKEYSINSLOT", number, "1")
		if len(keys) == 0 {
			break
		}
		from.Do("MIGRATE", "127.0.0.1", strconv.Itoa(to.Port()), keys[0], "0", "5000")
		if gone == 0 {
			call(1)
		}
	}
	call(2)
	for _, s := range []*Server{to, from} {
		s.Do("CLUSTER", "SETSLOT", number, "NODE", to.ID())
	}
	for _, s := range c.servers() {
		if s.primary() && s != to && s != from {
			s.Do("CLUSTER", "SETSLOT", number, "NODE", to.ID())
		}
	}
	call(3)
}

// Failover has the replica of primary i take over, without a loss, and returns when it has.
func (c *Cluster) Failover(i int) {
	c.t.Helper()
	s := c.Replicas[i]
	s.Do("CLUSTER", "FAILOVER")
	c.Promoted(i)
}

// Promoted waits until the replica of primary i is a primary and serves, as after a kill, and
// every server knows.
func (c *Cluster) Promoted(i int) {
	c.t.Helper()
	s := c.Replicas[i]
	s.within(patience, fmt.Sprintf("replica %d takes over", i), func() bool {
		return s.Info("role", "INFO", "replication") == "master" && s.Info("cluster_state", "CLUSTER", "INFO") == "ok"
	})
	id := s.ID()
	for _, other := range c.servers() {
		if other.Pid() != 0 {
			other.within(patience, fmt.Sprintf("it is known that replica %d has taken over", i), func() bool { return other.takesForPrimary(id) })
		}
	}
}

// takesForPrimary reports whether the server takes the one with an id for a primary.
func (s *Server) takesForPrimary(id string) bool {
	for line := range strings.Lines(s.Ask("CLUSTER", "NODES")[0]) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[0] == id {
			return strings.Contains(fields[2], "master")
		}
	}
	return false
}

// NoKeyWithoutTTL is Server.NoKeyWithoutTTL of every server that is up and a primary.
func (c *Cluster) NoKeyWithoutTTL() (keys int) {
	c.t.Helper()
	for _, s := range c.servers() {
		if s.primary() {
			keys += s.NoKeyWithoutTTL()
		}
	}
	return keys
}
