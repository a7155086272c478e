package plans_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A solo is one node without peers, which serves one customer.
type solo struct {
	*nodetest.Rig
	limit        stint.Limit
	redis        *redistest.VirtualClient // if set, the limit is strict
	maxOverrides int                      // 0 for the default

	stateFile string
	node      *stint.Node
	calls     *stint.Limiter
	store     *watchedRedis
}

const soloKey = "acme"

// run calls f in a subtest, with an empty Redis, at 23:50 UTC on 1 January.
func (s solo) run(t *testing.T, name string, f func(*solo)) {
	t.Run(name, func(t *testing.T) {
		nodetest.Run(t, func(r *nodetest.Rig) {
			s.Rig, s.limit = r, s.limit.WithName("calls")
			if s.redis != nil {
				s.must(s.redis.Flush())
				s.limit, s.store = s.limit.WithMode(stint.Strict), &watchedRedis{VirtualClient: s.redis}
				s.stateFile = filepath.Join(t.TempDir(), "state")
			}
			time.Sleep(day - 10*time.Minute)
			s.open()
			f(&s)
		})
	})
}

func (s *solo) open() {
	cfg := stint.Config{MaxKeys: nodetest.MaxKeys, MaxOverrides: s.maxOverrides, StateFile: s.stateFile, Logger: slog.New(slog.DiscardHandler)}
	if s.store != nil {
		store, err := strict.New(s.store, nil)
		s.must(err)
		cfg.Strict = store
	}
	s.node = s.Open(cfg)
	s.must(s.node.Ready(s.Context()))
	s.calls = s.node.Limiter(s.limit)
}

// restartAfter stops a strict node for d, which is faster to simulate than an idle one.
func (s *solo) restartAfter(d time.Duration) {
	s.node.Stop()
	time.Sleep(d)
	s.open()
}

func (s *solo) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// use consumes n events under plan.
func (s *solo) use(plan stint.Limit, n int64) {
	s.Helper()
	if d := s.calls.WithPlan(plan).AllowN(soloKey, n); !d.OK {
		s.Fatalf("%d events under %v: got %+v, want them allowed", n, plan, d)
	}
}

// name names plan in a call that neither reads nor consumes events.
func (s *solo) name(plan stint.Limit) { s.calls.WithPlan(plan).LimitFor(soloKey) }

// lowerTo names plan before and after the wait for a downgrade.
func (s *solo) lowerTo(plan stint.Limit) {
	s.Helper()
	s.name(plan)
	time.Sleep(testkit.LowerInterval + time.Second)
	s.name(plan)
	s.expectQuota(plan.Events)
}

func (s *solo) sleepPastMidnight() {
	time.Sleep(time.Until(time.Now().Truncate(day).Add(day + time.Second)))
}

func (s *solo) expectQuota(want int64) {
	s.Helper()
	if got := s.calls.LimitFor(soloKey); got.Events != want {
		s.Errorf("got the rate %v, want %d events", got, want)
	}
}

func (s *solo) expectUsed(want int64) {
	s.Helper()
	if got, err := s.calls.Usage(s.Context(), soloKey); err != nil || got.Used != want {
		s.Errorf("got %+v and %v, want %d used", got, err, want)
	}
}

// Parts of the Redis keys of a customer's count, of the mark of its reset, and of the flag of its renewal.
const (
	countRecord   = "}:calls"
	resetRecord   = "}:reset-"
	renewedRecord = "}:renewed-"
	anyRecord     = "}:"
)

// watchedRedis counts a node's calls, and fails some on request.
type watchedRedis struct {
	*redistest.VirtualClient

	mu      sync.Mutex
	keys    []string // the first key of each call
	failing string   // the calls for such a record fail
	overlap func()   // runs once, before the next call returns
}

func (w *watchedRedis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	defer time.Sleep(200 * time.Microsecond)
	w.mu.Lock()
	w.keys = append(w.keys, keys[0])
	fails := w.failing != "" && strings.Contains(keys[0], w.failing)
	overlap := w.overlap
	w.overlap = nil
	w.mu.Unlock()

	if fails {
		return "", syscall.ECONNREFUSED
	}
	if overlap != nil {
		defer overlap()
	}
	return w.VirtualClient.Eval(ctx, script, keys, args)
}

// failDuring fails the calls for record while f runs.
func (w *watchedRedis) failDuring(record string, f func()) {
	set := func(failing string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.failing = failing
	}
	set(record)
	defer set("")
	f()
}

// overlapNextCall runs f after Redis has served the next call, and before the node has the response.
func (w *watchedRedis) overlapNextCall(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.overlap = f
}

// countDuring returns the number of calls for record while f runs.
func (w *watchedRedis) countDuring(record string, f func()) (calls int) {
	w.mu.Lock()
	w.keys = nil
	w.mu.Unlock()

	f()

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range w.keys {
		if strings.Contains(key, record) {
			calls++
		}
	}
	return calls
}
