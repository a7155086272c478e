package tally_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// week runs two pods through seven days, each with a crash and eleven deploys that are pause apart.
// Every request also bans a new address for a minute.
func week(t *testing.T, pause, interval, partitionMemory time.Duration) {
	run(t, func(s *service) {
		s.interval, s.faulty, s.bans = interval, true, true
		s.configure = func(_ *pod, cfg *stint.Config) { cfg.PartitionMemory = partitionMemory }
		s.launch(2)
		var heap [7]int64
		var goroutines [7]int
		for day := range 7 {
			s.kill(s.pods[0])
			s.start(1, 5*time.Second)
			for i := range 11 {
				time.Sleep(pause)
				s.replace([]deploy{rolling, surging}[i%2], s.pods[:1])
			}
			time.Sleep(time.Minute)
			heap[day], goroutines[day] = liveHeap(), runtime.NumGoroutine()
		}
		s.Logf("heap by day: %v; goroutines: %v", heap, goroutines)
		if growth := heap[6] - heap[2]; growth > heap[2]/10 {
			s.Errorf("the heap grew by %d bytes in four days", growth)
		}
		if goroutines[6] > goroutines[2]+10 { // a few come and go with each probe
			s.Errorf("the goroutines grew from %d to %d", goroutines[2], goroutines[6])
		}
		s.check(time.Minute)
	})
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestShortWeek has the events of a week, with less time between them and a shorter memory to match.
func TestShortWeek(t *testing.T) {
	testkit.Sweep(t)
	week(t, 10*time.Second, 50*time.Millisecond, 30*time.Second)
}

// TestWeek takes as long as it needs, whatever the duration of the soak.
func TestWeek(t *testing.T) {
	testkit.Soak(t)
	week(t, 24*time.Hour/11, 2*time.Second, 0)
}
