package redistest

import (
	"cmp"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// A Version selects the server program: the system's, or a spec for [testkit.CondaProgram].
type Version string

const system Version = "redis-server"

// defaultVersion lets STINT_TEST_REDIS run a whole suite on another server.
func defaultVersion() Version { return cmp.Or(Version(os.Getenv("STINT_TEST_REDIS")), system) }

// EachVersion runs f as a subtest for the system's Redis, the oldest supported Redis, and Valkey.
func EachVersion(t *testing.T, f func(t *testing.T, v Version)) {
	for _, v := range []Version{system, "redis-server=6.2", "valkey-server"} {
		t.Run(string(v), func(t *testing.T) { f(t, v) })
	}
}

func (v Version) program(t testing.TB) string {
	t.Helper()
	if v != system {
		return testkit.CondaProgram(t, string(v))
	}
	testkit.RequireProgram(t, string(v))
	return string(v)
}

// SlowLoading adds keys so that, once they are saved, the next start replies with LOADING for at
// least d.
func (s *Server) SlowLoading(d time.Duration) {
	s.t.Helper()
	s.Add("--key-load-delay", strconv.FormatInt(d.Microseconds()/1000, 10))
	const interval = "loading-process-events-interval-bytes"
	size := "100000" // Redis 6.2 lacks that setting, and serves clients after every 2 MB
	if len(s.Ask("CONFIG", "GET", interval)) > 0 {
		s.Add("--"+interval, "1024")
		size = "1000"
	}
	s.Do("CONFIG", "SET", "rdbcompression", "no")
	s.Do("EVAL", "local v = ('x'):rep(ARGV[1]) for i = 1, 1000 do redis.call('SET', 'pad:' .. i, v, 'EX', 6000) end", "0", size)
}
