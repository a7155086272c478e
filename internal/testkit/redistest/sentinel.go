package redistest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// A Sentinel is a primary, its replica and three sentinels, which mark the primary down after
// 500 ms without a reply.
type Sentinel struct {
	Primary   *Server
	Replica   *Server
	Sentinels []*Server
	t         testing.TB
}

// SentinelName is the name under which the sentinels monitor the primary.
const SentinelName = "stint"

// StartSentinel starts the servers and waits until the sentinels discover each other and the
// replica.
func StartSentinel(t testing.TB, args ...string) *Sentinel {
	t.Helper()
	args = append([]string{"--repl-diskless-sync-delay", "0"}, args...)
	s := &Sentinel{t: t, Primary: Start(t, args...)}
	s.Replica = Start(t, append(args, "--replicaof", "127.0.0.1", strconv.Itoa(s.Primary.Port()))...)
	testkit.Eventually(s.t, timeout, "the replica is in sync", func() bool {
		return s.Replica.Info("master_link_status", "INFO", "replication") == "up"
	})
	for range 3 {
		s.Sentinels = append(s.Sentinels, s.startSentinel())
	}
	for _, server := range s.Sentinels {
		testkit.Eventually(s.t, timeout, "the sentinels know each other and the replica", func() bool {
			got, err := Ask(server.Addr(), "SENTINEL", "MASTER", SentinelName)
			return err == nil && fieldValue(got, "num-slaves") == "1" && fieldValue(got, "num-other-sentinels") == "2" && fieldValue(got, "flags") == "master"
		})
	}
	return s
}

// startSentinel starts one sentinel process.
func (s *Sentinel) startSentinel() *Server {
	s.t.Helper()
	dir := s.t.TempDir()
	server := &Server{t: s.t, program: s.Primary.program, dir: dir, port: testkit.FreePort(s.t), config: filepath.Join(dir, "sentinel.conf")}
	text := fmt.Sprintf(`port %d
bind 127.0.0.1
dir %q
logfile %q
sentinel monitor %[5]s 127.0.0.1 %[4]d 2
sentinel down-after-milliseconds %[5]s 500
sentinel failover-timeout %[5]s 3000
`, server.port, dir, filepath.Join(dir, "redis.log"), s.Primary.Port(), SentinelName)
	if err := os.WriteFile(server.config, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(server.Kill)
	server.Restart()
	return server
}

// fieldValue returns the element of reply that follows field, or "" if there is none.
func fieldValue(reply []string, field string) string {
	for i, w := range reply[:max(len(reply)-1, 0)] {
		if w == field {
			return reply[i+1]
		}
	}
	return ""
}

// URL returns the connection URL for package strict.
func (s *Sentinel) URL() string {
	var hosts []string
	for _, server := range s.Sentinels {
		hosts = append(hosts, server.Addr())
	}
	return "redis://" + strings.Join(hosts, ",") + "?sentinel=" + SentinelName
}

// Promoted waits until the replica and all sentinels report that it is the primary.
func (s *Sentinel) Promoted() {
	s.t.Helper()
	testkit.Eventually(s.t, timeout, "the replica is promoted", func() bool { return s.Replica.Info("role", "INFO", "replication") == "master" })
	for _, server := range s.Sentinels {
		testkit.Eventually(s.t, timeout, "the sentinels report the new primary", func() bool {
			got, err := Ask(server.Addr(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", SentinelName)
			return err == nil && len(got) == 2 && got[1] == strconv.Itoa(s.Replica.Port())
		})
	}
}
