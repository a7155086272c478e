package strict

import (
	"context"
	"flag"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait for real processes. The command line can override this.
	flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0))))
	m.Run()
}

// open is a Store on a server, closed with the test.
func open(t testing.TB, r *redistest.Server, opts *Options) *Store {
	t.Helper()
	patient := Options{Timeout: 20 * time.Second} // on a machine that does much else
	if opts != nil {
		patient.Prefix, patient.TLS, patient.now = opts.Prefix, opts.TLS, opts.now
	}
	s, err := Open(r.URL(), &patient)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// clock is Redis's time as tests set it, in µs: scripts read it from a key instead. The
// scripts are otherwise those of production.
type clock struct {
	t testing.TB
	c rueidis.Client
}

const clockKey = "test:{clock}"

// underClock is a Store whose scripts go by a clock of the test's.
func underClock(t testing.TB, r *redistest.Server, opts *Options) (*Store, *clock) {
	t.Helper()
	const timeLine = "local time = call('TIME')"
	if strings.Count(luaHead, timeLine) != 1 {
		t.Fatal("the line that reads the time has changed")
	}
	s := open(t, r, opts)
	s.scripts = newScripts(strings.Replace(luaHead, timeLine, "local time = { 0, call('GET', '"+clockKey+"') }", 1))
	c := &clock{t, *s.client.(*link).client.Load()}
	c.set(1_700_000_000_000_000)
	return s, c
}

func (c *clock) set(micros int64) {
	c.t.Helper()
	set := c.c.B().Set().Key(clockKey).Value(strconv.FormatInt(micros, 10)).Px(10 * time.Minute).Build()
	if err := c.c.Do(context.Background(), set).Error(); err != nil {
		c.t.Fatal(err)
	}
}

// take is a take whose failure ends the test.
func take(t testing.TB, s *Store, key string, l stint.Limit, n int64) stint.Decision {
	t.Helper()
	d, err := s.Take(context.Background(), key, l, n)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// noneWithoutTTL fails the test if a key in Redis would stay for ever.
func noneWithoutTTL(t testing.TB, r *redistest.Server) {
	t.Helper()
	script := `local n, c = 0, '0'
		repeat
			local s = redis.call('SCAN', c)
			c = s[1]
			for _, k in ipairs(s[2]) do if redis.call('PTTL', k) == -1 then n = n + 1 end end
		until c == '0'
		return n`
	if got := r.Do("EVAL", script, "0"); got != ":0" {
		t.Errorf("%s keys have no TTL", got)
	}
}
