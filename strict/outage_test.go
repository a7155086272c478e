package strict_test

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// An outage is a store that fails for real, and comes back.
type outage struct {
	cause  stint.Cause
	others []stint.Cause // that may come with it
	server *redistest.Server
	url    string // if not the server's
	begin  func()
	end    func() // returns when the server could answer again
	lossy  bool   // a take that failed may have been made all the same
}

// Each failure cause is produced on a real server. No caller gets an error, each limit follows
// its on_failure policy, and each cause is counted and logged once. After recovery the node
// resumes using the store and writes the usage from the outage.
func TestOutages(t *testing.T) {
	all := map[string]func(t *testing.T) *outage{
		"killed": killed, "hangs": hangs, "loading": loading, "replica": replica, "full": full, "down": down, "moved": moved,
		"forbidden": forbidden, "busy": busy, "broken": broken,
	}
	for name, start := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newOutageRig(t, start(t)).run()
		})
	}
}

func killed(t *testing.T) *outage {
	s := redistest.Start(t)
	return &outage{cause: stint.CauseRefused, server: s, begin: s.Kill, end: s.Restart, lossy: true}
}

func hangs(t *testing.T) *outage {
	s := redistest.Start(t)
	return &outage{cause: stint.CauseTimeout, server: s, begin: s.Pause, end: s.Resume, lossy: true}
}

// loading is a server that was killed and reads a file for a second or two.
func loading(t *testing.T) *outage {
	s := redistest.Start(t)
	s.SlowLoading(2 * time.Second)
	return &outage{
		cause: stint.CauseLoading, others: []stint.Cause{stint.CauseRefused}, server: s, lossy: true,
		begin: func() {
			s.Do("BGSAVE") // SAVE could block the node's pings
			testkit.Eventually(t, patience, "it has saved", func() bool { return s.Info("rdb_bgsave_in_progress", "INFO", "persistence") == "0" })
			s.Restart() // returns while it loads
		},
		end: func() {
			testkit.Eventually(t, patience, "it has loaded", func() bool { return s.Info("loading", "INFO", "persistence") == "0" })
		},
	}
}

func replica(t *testing.T) *outage {
	s := redistest.Start(t)
	return &outage{
		cause: stint.CauseReadOnly, server: s,
		begin: func() { s.Do("REPLICAOF", "127.0.0.1", "1") }, // of a primary that it never finds
		end:   func() { s.Do("REPLICAOF", "NO", "ONE") },
	}
}

func full(t *testing.T) *outage {
	s := redistest.Start(t, "--maxmemory-policy", "noeviction")
	return &outage{
		cause: stint.CauseMemory, server: s,
		begin: func() { s.Do("CONFIG", "SET", "maxmemory", "1") },
		end:   func() { s.Do("CONFIG", "SET", "maxmemory", "0") },
	}
}

// down is a cluster without one of its primaries.
func down(t *testing.T) *outage {
	c := redistest.StartCluster(t, false)
	home := c.Primaries[c.Slot(key)*3/16384]
	lost := c.Primaries[0]
	if lost == home {
		lost = c.Primaries[1]
	}
	state := func(want string) {
		for _, s := range c.Primaries {
			testkit.Eventually(t, patience, "the cluster is "+want, func() bool { return s.Pid() == 0 || s.Info("cluster_state", "CLUSTER", "INFO") == want })
		}
	}
	return &outage{
		cause: stint.CauseDown, others: []stint.Cause{stint.CauseRefused, stint.CauseTimeout}, server: home, url: c.URL(), lossy: true,
		begin: func() {
			lost.Kill()
			state("fail")
		},
		end: func() {
			lost.Restart()
			state("ok")
		},
	}
}

// moved is one server of a cluster, opened as if it were alone, that loses the slot of the
// key.
func moved(t *testing.T) *outage {
	c := redistest.StartCluster(t, false)
	slot := c.Slot(key)
	home := slot * 3 / 16384
	s, other := c.Primaries[home], c.Primaries[(home+1)%3]
	for _, tag := range []string{"0", "1", "2", "3"} { // Open would fail if it found one of these elsewhere
		if n := c.Slot(tag); c.Primaries[n*3/16384] != s {
			c.Move(n, c.Primaries[n*3/16384], s, nil)
		}
	}
	return &outage{
		cause: stint.CauseMoved, server: s,
		begin: func() { c.Move(slot, s, other, nil) },
		end:   func() { c.Move(slot, other, s, nil) },
	}
}

func forbidden(t *testing.T) *outage {
	s := redistest.Start(t)
	s.Do("ACL", "SETUSER", "limiter", "on", ">secret", "~stint*", "+@all")
	return &outage{
		cause: stint.CauseForbidden, server: s, url: "redis://limiter:secret@" + s.Addr(),
		begin: func() { s.Do("ACL", "SETUSER", "limiter", "-evalsha", "-eval") },
		end:   func() { s.Do("ACL", "SETUSER", "limiter", "+evalsha", "+eval") },
	}
}

// busy blocks the server with an endless script.
func busy(t *testing.T) *outage {
	s := redistest.Start(t, "--lua-time-limit", "20")
	ended := make(chan struct{})
	return &outage{
		cause: stint.CauseScript, others: []stint.Cause{stint.CauseTimeout}, server: s, lossy: true,
		begin: func() {
			go func() {
				defer close(ended)
				_, _ = redistest.Ask(s.Addr(), "EVAL", "while true do end", "0")
			}()
			testkit.Eventually(t, patience, "the script runs", func() bool {
				_, err := redistest.Ask(s.Addr(), "PING")
				return err != nil && strings.HasPrefix(err.Error(), "BUSY")
			})
		},
		end: func() {
			s.Do("SCRIPT", "KILL")
			<-ended
		},
	}
}

// broken overwrites keys with foreign data: the only failure that leaves the circuit closed.
func broken(t *testing.T) *outage {
	s := redistest.Start(t)
	each := func(do string) {
		s.Do("EVAL", "for _, k in ipairs(redis.call('KEYS', '*')) do "+do+" end return 1", "0")
	}
	return &outage{
		cause: stint.CauseKey, server: s,
		begin: func() {
			each("if not k:find('^saved:') then redis.call('RENAME', k, 'saved:' .. k) redis.call('LPUSH', k, 'x') redis.call('EXPIRE', k, 100) end")
		},
		end: func() { each("if k:find('^saved:') then redis.call('RENAME', k, k:sub(7)) end") },
	}
}

// patience bounds a wait for a real server. It allows for a heavily loaded machine.
const patience = 30 * time.Second

// key is the one that is asked about: its hash tag.
const key = "ann"

// outageRig is a node with a limit of each choice.
type outageRig struct {
	*testing.T
	*outage
	node     *stint.Node
	log      *syncLog
	limits   []stint.Limit // by their Failure
	admitted []int64
}

// perDay is far more than an outage takes.
const perDay = 100_000

func newOutageRig(t *testing.T, o *outage) *outageRig {
	r := &outageRig{T: t, outage: o, log: &syncLog{}}
	url := o.url
	if url == "" {
		url = o.server.URL()
	}
	r.node = openNode(t, stint.Config{
		Strict: openStore(t, url, ""), StrictTimeout: time.Second, Logger: slog.New(slog.NewTextHandler(r.log, nil)),
	})
	for f := stint.FailPeers; f <= stint.FailClosed; f++ {
		l := stint.PerDay(perDay).WithAlgorithm(stint.SlidingLog).WithMode(stint.Strict).WithOnFailure(f).WithName(f.String())
		r.limits = append(r.limits, l)
	}
	r.admitted = make([]int64, len(r.limits))
	return r
}

// takes takes once under each limit. It reports how many were decided in place of the store.
func (r *outageRig) takes() (fell int) {
	r.Helper()
	for i, l := range r.limits {
		d, err := r.node.Take(bg, key, l, 1)
		if err != nil {
			r.Fatalf("%s: %v", l, err) // a client would see it
		}
		closed := d.Source == stint.SourceFallback && l.OnFailure == stint.FailClosed
		switch {
		case d.Source != stint.SourceStrict && d.Source != stint.SourceFallback, d.OK == closed, !d.OK && d.RetryAfter <= 0:
			r.Fatalf("%s: got %+v", l, d)
		case d.OK:
			r.admitted[i]++
		}
		if d.Source == stint.SourceFallback {
			fell++
		}
	}
	return fell
}

// givenUp reports whether the store strict store unavailable while it fails.
func (r *outageRig) givenUp() bool { return r.cause != stint.CauseKey }

func (r *outageRig) run() {
	for range 10 {
		if fell := r.takes(); fell > 0 {
			r.Fatalf("%d takes did without a store that is well", fell)
		}
	}
	r.log.take()
	r.begin()
	testkit.Eventually(r.T, patience, "the store is given up", func() bool {
		r.takes()
		s := r.node.Stats().Strict
		return s.Away == r.givenUp() && s.Failures[r.cause] > 0
	})
	for range 10 {
		if fell := r.takes(); fell == 0 {
			r.Error("takes are made as if nothing were")
		}
	}
	r.end()
	r.strictAgain()
	r.logged()
	r.counted()
}

// strictAgain waits until the store is asked again, for 200 looks 10 ms apart: two seconds
// where nothing else takes the processors.
func (r *outageRig) strictAgain() {
	r.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	start := time.Now()
	for range 200 {
		if r.takes() == 0 {
			r.Logf("strict %v after its return", time.Since(start).Round(time.Millisecond))
			return
		}
		<-tick.C
	}
	r.Errorf("not strict again %v after its return:\n%s", time.Since(start), r.log.take())
}

// logged checks that each cause is logged once, and each change of state.
func (r *outageRig) logged() {
	r.Helper()
	changes := 0
	if r.givenUp() {
		changes = 1
		testkit.Eventually(r.T, patience, "the return is logged", func() bool { return strings.Contains(r.log.text(), "circuit breaker closed") })
	}
	text := r.log.take()
	for c := stint.CauseOther; c <= stint.CauseKey; c++ {
		lines := strings.Count(text, "call failed\" cause="+c.String())
		ours := c == r.cause || slices.Contains(r.others, c)
		if lines > 1 || lines == 1 && !ours || lines == 0 && c == r.cause && !strings.Contains(text, "cause="+c.String()) {
			r.Errorf("%d lines for %s:\n%s", lines, c, text)
		}
		if failures := r.node.Stats().Strict.Failures[c]; failures > 0 != (c == r.cause) && !ours {
			r.Errorf("%d failures for %s", failures, c)
		}
	}
	for _, once := range []string{"strict store unavailable", "circuit breaker closed"} {
		if got := strings.Count(text, once); got != changes {
			r.Errorf("%d log lines contain %q:\n%s", got, once, text)
		}
	}
}

// counted checks that the store has all allowed events once pending writes are flushed. If the node reports
// lost replies, it may lack one, because one take is in flight at a time: see TestTakeCrossesLostRequest.
func (r *outageRig) counted() {
	r.Helper()
	testkit.Eventually(r.T, patience, "nothing is owed", func() bool { return r.node.Stats().Strict.Owed == 0 })
	s := r.node.Stats().Strict
	for i, l := range r.limits {
		d, err := r.node.Take(bg, key, l, 0)
		if err != nil || d.Source != stint.SourceStrict {
			r.Fatalf("%s: got %+v, %v", l, d, err)
		}
		least, most := r.admitted[i], r.admitted[i]
		if r.lossy && reportsLostReplies(r.node) {
			least--
		}
		if r.lossy { // made in the store and again in its place
			most += s.Failures[r.cause]
			for _, c := range r.others {
				most += s.Failures[c]
			}
		}
		if got := perDay - d.Remaining; got < least || got > most {
			r.Errorf("%s: the store counts %d, want %d to %d", l, got, least, most)
		}
		if s.Fallbacks[l.OnFailure] == 0 {
			r.Errorf("%s: no fall-backs are counted", l)
		}
	}
	if keys := r.server.NoKeyWithoutTTL(); keys == 0 && r.url == "" {
		r.Error("no keys: this shows nothing")
	}
}

// syncLog is a log that many write to.
type syncLog struct {
	mu  sync.Mutex
	all bytes.Buffer
}

// Write implements io.Writer.
func (l *syncLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(p)
}

func (l *syncLog) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.String()
}

// take empties the log.
func (l *syncLog) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.all.Reset()
	return l.all.String()
}
