package perf_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

const (
	mib         = 1 << 20
	memoryLimit = 40 * mib
	fittedKeys  = 190_000 // the default MaxKeys under memoryLimit
)

var dailyQuota = stint.PerDay(10).WithName("daily")

// usableHeap returns what memoryLimit leaves beside the runtime and garbage. That is 28 MiB, or less
// on a machine with many cores.
func usableHeap() float64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	overhead := max(m.Sys-m.HeapIdle-m.HeapAlloc, 8*mib)
	return (memoryLimit - float64(overhead)) / 8 * 7
}

// A service is a process under memoryLimit that has a heap of its own.
type service struct {
	*nodetest.Rig
	heap []byte
}

func runService(t *testing.T, f func(s *service)) {
	previous := debug.SetMemoryLimit(memoryLimit)
	defer debug.SetMemoryLimit(previous)
	nodetest.Run(t, func(r *nodetest.Rig) {
		s := &service{Rig: r}
		s.collect()
		f(s)
		runtime.KeepAlive(s.heap)
	})
}

// openLogged opens a node with the default capacity, and returns a function that reads its warnings.
func (s *service) openLogged() (n *stint.Node, warnings func() string) {
	file, err := os.Create(filepath.Join(s.TempDir(), "log"))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { file.Close() })
	handler := slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelWarn})
	return s.Open(stint.Config{Logger: slog.New(handler)}), func() string {
		log, _ := os.ReadFile(file.Name())
		return string(log)
	}
}

// leave resizes the service's heap so that the given number of bytes remain for new keys.
func (s *service) leave(bytes int) {
	s.heap = nil
	s.collect()
	live := liveHeap()
	s.heap = make([]byte, int(usableHeap()-live)-bytes)
	s.collect()
}

// collect runs the collector, and lets the nodes notice.
func (s *service) collect() {
	runtime.GC()
	for _, n := range s.Nodes {
		n.Limiter(dailyQuota).Peek("0") // an idle node does not read the heap
	}
	time.Sleep(200 * time.Millisecond)
}

// serve takes one event for each of the callers [from, to).
func (s *service) serve(n *stint.Node, from, to int) {
	limiter := n.Limiter(dailyQuota)
	for i := from; i < to; i++ {
		limiter.Allow(strconv.Itoa(i))
		if i%10_000 == 0 {
			s.collect()
		}
	}
}

func (s *service) checkAllKept(n *stint.Node, keys int) {
	s.Helper()
	if got := n.Stats(); got.Keys != keys || got.Evicted != 0 || got.Overflowed != 0 {
		s.Errorf("%s has %d keys, %d evicted and %d overflowed, want all %d", got.Name, got.Keys, got.Evicted, got.Overflowed, keys)
	}
}

func evictionRemedy(n *stint.Node) string {
	for _, p := range n.Problems() {
		if p.Kind == stint.ProblemEviction {
			return p.Remedy
		}
	}
	return ""
}

func TestFloodLeavesRoomForTheService(t *testing.T) {
	runService(t, func(s *service) {
		n, warnings := s.openLogged()
		s.leave(7 * mib)
		n.Limiter(dailyQuota).AllowN("customer", 5)
		s.serve(n, 0, 120_000)
		if live, want := liveHeap(), usableHeap(); live < want-2*mib || live > want+2*mib {
			s.Errorf("the live heap has %.1f MiB, want about %.1f", live/mib, want/mib)
		}
		s.CheckRemaining(5, "customer", dailyQuota, n)

		s.heap = nil
		s.collect()
		if got := n.Stats().MaxKeys; got != fittedKeys {
			s.Errorf("with the memory free again, the capacity is %d, want %d", got, fittedKeys)
		}
		if got := evictionRemedy(n); !strings.Contains(got, "more memory") || strings.Contains(got, "MaxKeys") {
			s.Errorf("got the remedy %q, want more memory", got)
		}
		s.leave(0)
		if log := warnings(); strings.Count(log, "key capacity lowered") != 1 {
			s.Errorf("want one message about the lower capacity:\n%s", log)
		}
	})
}

func TestNoWarningWhileKeysFit(t *testing.T) {
	runService(t, func(s *service) {
		n, warnings := s.openLogged()
		s.leave(0)
		s.serve(n, 0, 20_000) // most of the lowered capacity
		s.collect()
		s.checkAllKept(n, 20_000)
		if log := warnings(); log != "" {
			s.Errorf("want no warning:\n%s", log)
		}
	})
}

func TestStacksLeaveLessForKeys(t *testing.T) {
	runService(t, func(s *service) {
		n := s.Open(stint.Config{})
		s.leave(12 * mib)
		before := n.Stats().MaxKeys
		done := make(chan int)
		defer close(done)
		for range 200 {
			go holdStack(done)
		}
		synctest.Wait()
		s.collect()
		if got := n.Stats().MaxKeys; got > before-50_000 {
			s.Errorf("12 MiB of stacks took the capacity from %d to %d, want at least 50,000 fewer", before, got)
		}
	})
}

// holdStack keeps a stack of 64 KiB until done is closed.
//
//go:noinline
func holdStack(done chan int) byte {
	var frame [40 << 10]byte
	frame[<-done] = 1
	return frame[<-done]
}

func TestMaxKeysThatIsSetIgnoresTheHeap(t *testing.T) {
	runService(t, func(s *service) {
		s.leave(0)
		n := s.Open(stint.Config{MaxKeys: 30_000})
		s.serve(n, 0, 30_000)
		s.checkAllKept(n, 30_000)
		s.serve(n, 30_000, 30_010)
		if got := evictionRemedy(n); !strings.Contains(got, "Raise MaxKeys") {
			s.Errorf("got the remedy %q, want a higher MaxKeys", got)
		}
	})
}

func TestHeapSpikeEvictsNothing(t *testing.T) {
	runService(t, func(s *service) {
		n := s.Open(stint.Config{})
		s.serve(n, 0, 30_000)
		s.leave(0)
		s.serve(n, 30_000, 41_000)
		s.checkAllKept(n, 41_000)
	})
}

func TestCountsLoadWholeWithoutSpareMemory(t *testing.T) {
	const keys = 26_000 // more than a node without spare memory grows to
	for name, successor := range map[string]func(s *service, old *stint.Node, stateFile string) *stint.Node{
		"state file": func(s *service, old *stint.Node, stateFile string) *stint.Node {
			old.Stop()
			s.leave(0)
			return s.Open(stint.Config{StateFile: stateFile})
		},
		"peer": func(s *service, old *stint.Node, _ string) *stint.Node {
			cfg := s.Config(1)
			cfg.MaxKeys = 0
			s.leave(0)
			n := s.Open(cfg)
			s.AwaitCluster(old, n)
			return n
		},
		"peer that is found later": func(s *service, old *stint.Node, _ string) *stint.Node {
			cfg := s.Config(1)
			cfg.MaxKeys, cfg.Join = 2*keys, []string{nodetest.Addr(0), nodetest.Addr(2)}
			peer := s.Open(cfg)
			s.AwaitCluster(old, peer)
			cfg = s.Config(2)
			cfg.MaxKeys, cfg.Join = 0, nil
			s.leave(0)
			n := s.Open(cfg)
			s.Eventually(time.Minute, "the peer has tried its seeds again", func() bool { return n.Stats().Nodes > 1 })
			s.AwaitCluster(old, peer, n)
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			runService(t, func(s *service) {
				cfg := s.Config(0)
				cfg.MaxKeys, cfg.StateFile = 0, filepath.Join(s.TempDir(), "state")
				old := s.Open(cfg)
				s.serve(old, 0, keys)
				n := successor(s, old, cfg.StateFile)
				s.collect()
				s.checkAllKept(n, keys)
				if got := n.Stats().MaxKeys; got > 2*keys {
					s.Errorf("after loading, the capacity is %d, want little more than %d", got, keys)
				}
			})
		})
	}
}
