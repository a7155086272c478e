package main

import (
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// The paced scenario measures replication under a steady load, with garbage collection on.
const (
	pacedScenario = "uniform/paced"
	pacedRate     = 200_000 // takes per second
	pacedRounds   = 3
)

// pacedPeers includes the standalone node as a baseline: the difference is the cost of replication.
var pacedPeers = []Peer{stintGossip, stintAlone}

// paced runs the scenario for duration d per peer and round. Only one limiter is open at a time,
// because usage is measured for the whole process.
func paced(log *result.Log, keys int, d time.Duration) {
	for _, p := range pacedPeers {
		l, f, err := openPaced(p, keys)
		if err != nil {
			log.Fail(pacedScenario, p.Name, err)
			continue
		}
		for range pacedRounds {
			used, rate, err := pace(l, f, d)
			if err != nil {
				log.Fail(pacedScenario, p.Name, err)
				continue
			}
			log.Note(pacedScenario, p.Name, "bytes", "B/op", used.bytes)
			log.Note(pacedScenario, p.Name, "allocs", "allocs/op", used.allocs)
			log.Note(pacedScenario, p.Name, "cpu", "ns", used.cpu)
			log.Note(pacedScenario, p.Name, "rate", "takes/s", rate)
		}
		closeLimiter(l)
	}
}

// openPaced returns an idle limiter that holds all keys, and a feed that draws them uniformly.
func openPaced(p Peer, keys int) (Limiter, *feed, error) {
	f := &feed{keys: keysOf(0, keys), order: uniform(keys, rand.New(rand.NewPCG(1, 2)))}
	l, err := (&group{limit: Limit{plenty, keys}}).open(p)
	if err != nil {
		return nil, nil, err
	}
	settle(l)
	runtime.GC()
	return l, f, nil
}

// pace takes at pacedRate for duration d, one block at a time. It returns the usage per take until
// the peer has acknowledged everything, and the achieved rate.
func pace(l Limiter, f *feed, d time.Duration) (used usage, rate float64, err error) {
	var total turn
	before, start := readUsage(), time.Now()
	for due := time.Duration(0); due < d; {
		takes, allowed := plain(l, f.next())
		total.takes += takes
		total.allowed += allowed
		due = time.Duration(total.takes) * time.Second / pacedRate
		time.Sleep(due - time.Since(start))
	}
	rate = float64(total.takes) / time.Since(start).Seconds()
	settle(l)
	return usageSince(before, total.takes), rate, total.check(false)
}
