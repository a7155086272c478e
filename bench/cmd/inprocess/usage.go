package main

import (
	"os"
	"runtime"

	"github.com/stint-go/stint/bench/internal/process"
)

// usage is what the whole process has consumed, so it includes a gossiping limiter's peer.
type usage struct {
	bytes, allocs float64
	cpu           float64 // ns on all cores; 0 except on Linux
}

func readUsage() usage {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return usage{float64(m.TotalAlloc), float64(m.Mallocs), float64(process.CPUTime(os.Getpid()))}
}

// usageSince returns the usage per take since an earlier reading.
func usageSince(start usage, takes int) usage {
	now, n := readUsage(), float64(takes)
	return usage{(now.bytes - start.bytes) / n, (now.allocs - start.allocs) / n, (now.cpu - start.cpu) / n}
}
