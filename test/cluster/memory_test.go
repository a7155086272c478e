package cluster_test

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Under tinyMemory, a node has the lowest default capacities.
const (
	tinyMemory   = 8 << 20
	tinyCapacity = 10_000
)

// openWithin opens a node with default capacities while GOMEMLIMIT is limit, and returns its log so far.
func openWithin(r *nodetest.Rig, limit int64, cfg stint.Config) (*stint.Node, string) {
	file, err := os.Create(filepath.Join(r.TempDir(), "log"))
	if err != nil {
		r.Fatal(err)
	}
	defer file.Close()
	cfg.MaxKeys, cfg.Logger = 0, slog.New(slog.NewTextHandler(file, nil))
	previous := debug.SetMemoryLimit(limit)
	defer debug.SetMemoryLimit(previous)
	n := r.Open(cfg)
	if got := debug.SetMemoryLimit(-1); got != limit {
		r.Errorf("Open changed the memory limit to %d", got)
	}
	log, _ := os.ReadFile(file.Name())
	return n, string(log)
}

// A node with little memory follows one that had more keys and overrides than its own defaults allow.
func TestSuccessorWithLessMemory(t *testing.T) {
	testkit.Long(t)
	const customers = 100
	// Every size exceeds what the lowered capacities would accept from a peer.
	const overrides, bans = 2*tinyCapacity + 500, tinyCapacity/4 + 1
	callers := testkit.Size(1, 2, 2)*tinyCapacity + 500
	nodetest.Run(t, func(r *nodetest.Rig) {
		l, plan := quota(r, "1000/day calendar=day"), stint.PerDay(100_000)
		cfg := r.Config(0)
		cfg.StateFile = filepath.Join(r.TempDir(), "state")
		large, _ := openWithin(r, math.MaxInt64, cfg)
		limiter := large.Limiter(l)
		for i := range overrides {
			key := strconv.Itoa(i)
			err := limiter.SetOverride(r.Context(), key, plan, time.Time{})
			if i < callers {
				limiter.Allow(key)
			}
			if i < customers {
				limiter.AllowN(key, 4)
			} else if i < customers+bans {
				err = errors.Join(err, limiter.Ban(r.Context(), key, time.Hour))
			}
			if err != nil {
				r.Fatal(err)
			}
		}
		check := func(n *stint.Node, keys, maxKeys int) {
			r.Helper()
			if s := n.Stats(); s.Keys != keys || s.MaxKeys != maxKeys || s.Overrides != overrides {
				r.Errorf("%d of %d keys and %d overrides, want %d of %d and %d", s.Keys, s.MaxKeys, s.Overrides, keys, maxKeys, overrides)
			}
			for i := range customers {
				r.CheckRemaining(100_000-5, strconv.Itoa(i), l, n)
			}
			for i := range bans {
				r.CheckRemaining(0, strconv.Itoa(customers+i), l, n)
			}
			if err := n.SetOverride(r.Context(), "new", l, plan, time.Time{}); !errors.Is(err, stint.ErrTooManyOverrides) {
				r.Errorf("one more override: got %v, want ErrTooManyOverrides", err)
			}
		}

		small, log := openWithin(r, tinyMemory, r.Config(1))
		if !strings.Contains(log, `INFO msg="default capacities lowered to fit the memory limit" limit.GOMEMLIMIT=8388608`) {
			r.Errorf("the log does not mention the limit:\n%s", log)
		}
		small.Limiter(l)
		r.AwaitCluster(large, small)
		time.Sleep(6 * time.Second)
		for _, p := range append(large.Problems(), small.Problems()...) {
			if p.Kind != stint.ProblemEviction {
				r.Errorf("got the problem %+v", p)
			}
		}
		if err := large.Close(r.Context()); err != nil {
			r.Fatal(err)
		}
		check(small, tinyCapacity, tinyCapacity)

		restarted, log := openWithin(r, tinyMemory, stint.Config{StateFile: cfg.StateFile})
		check(restarted, callers, callers+2000)
		if !strings.Contains(log, "state file has more keys") {
			r.Errorf("the log does not mention the larger table:\n%s", log)
		}
	})
}
