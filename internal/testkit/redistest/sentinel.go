package redistest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A Sentinel is a primary, its replica, and three sentinels that watch them. They take the
// primary for dead after half a second without an answer.
type Sentinel struct {
	Primary   *Server
	Replica   *Server
	Sentinels []*Server
	t         testing.TB
}

// SentinelName is what sentinels call their primary.
const SentinelName = "stint"

// StartSentinel starts a set and returns when the sentinels know each other and the replica.
func StartSentinel(t testing.TB, args ...string) *Sentinel {
	t.Helper()
	args = append([]string{"--repl-diskless-sync-delay", "0"}, args...)
	s := &Sentinel{t: t, Primary: Start(t, args...)}
	s.Replica = Start(t, append(args, "--replicaof", fmt.Sprint("127.0.0.1 ", s.Primary.Port()))...)
	s.Replica.within(patience, "the replica is in step", func() bool {
		return s.Replica.Info("master_link_status", "INFO", "replication") == "up"
	})
	for range 3 {
		s.Sentinels = append(s.Sentinels, s.sentinel())
	}
	for _, one := range s.Sentinels {
		one.within(patience, "the sentinels know each other and the replica", func() bool {
			got, err := Ask(one.Addr(), "SENTINEL", "MASTER", SentinelName)
			return err == nil && after(got, "num-slaves") == "1" && after(got, "num-other-sentinels") == "2" && after(got, "flags") == "master"
		})
	}
	return s
}

// sentinel starts one.
func (s *Sentinel) sentinel() *Server {
	s.t.Helper()
	dir := s.t.TempDir()
	one := &Server{t: s.t, dir: dir, port: FreePort(s.t), config: filepath.Join(dir, "sentinel.conf")}
	text := fmt.Sprintf(`port %d
bind 127.0.0.1
dir %q
logfile %q
sentinel monitor %[5]s 127.0.0.1 %[4]d 2
sentinel down-after-milliseconds %[5]s 500
sentinel failover-timeout %[5]s 3000
`, one.port, dir, filepath.Join(dir, "redis.log"), s.Primary.Port(), SentinelName)
	if err := os.WriteFile(one.config, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(one.Kill)
	one.Restart()
	return one
}

// after is the word that follows another.
func after(words []string, word string) string {
	for i, w := range words[:max(len(words)-1, 0)] {
		if w == word {
			return words[i+1]
		}
	}
	return ""
}

// URL is what package strict opens.
func (s *Sentinel) URL() string {
	var hosts []string
	for _, one := range s.Sentinels {
		hosts = append(hosts, one.Addr())
	}
	return "redis://" + strings.Join(hosts, ",") + "?sentinel=" + SentinelName
}

// Failover has the replica take over without a loss, and returns when it has.
func (s *Sentinel) Failover() {
	s.t.Helper()
	s.Sentinels[0].within(patience, "the sentinels begin", func() bool {
		_, err := Ask(s.Sentinels[0].Addr(), "SENTINEL", "FAILOVER", SentinelName)
		return err == nil
	})
	s.Promoted()
}

// Promoted waits until the replica is the primary, as after a kill, and all sentinels say so.
func (s *Sentinel) Promoted() {
	s.t.Helper()
	s.Replica.within(patience, "the replica takes over", func() bool { return s.Replica.Info("role", "INFO", "replication") == "master" })
	for _, one := range s.Sentinels {
		one.within(patience, "the sentinels name the new primary", func() bool {
			got, err := Ask(one.Addr(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", SentinelName)
			return err == nil && len(got) == 2 && got[1] == strconv.Itoa(s.Replica.Port())
		})
	}
}
