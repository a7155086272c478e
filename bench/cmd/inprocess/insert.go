package main

import (
	"os"
	"runtime"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/bench/internal/result"
)

// insertOne is the scenario with one inserting goroutine. The heap results are stored under it too.
const insertOne = "insert/one"

// compareInserts measures every keyed limiter in each round, starting with a different one each time.
func compareInserts(log *result.Log, rounds, keys int) {
	peers := keyedPeers()
	for round := range rounds {
		times, cpus := map[string]float64{}, map[string]float64{}
		for i := range peers {
			p := peers[(i+round)%len(peers)]
			ns, used, err := measureInserts(p, keys)
			if err != nil {
				log.Fail(insertOne, p.Name, err)
				continue
			}
			times[p.Name], cpus[p.Name] = ns, used.cpu
			log.Note(insertOne, p.Name, "time", "ns/op", ns)
			log.Note(insertOne, p.Name, "cpu", "ns", used.cpu)
		}
		gossipRatios(log, insertOne, "gossip-ratio", times)
		gossipRatios(log, insertOne, "gossip-cpu-ratio", cpus)
	}
}

// measureInserts fills an empty limiter, with garbage collection on. It returns the elapsed time and the usage per key.
// The allocations include the keys.
func measureInserts(p Peer, keys int) (ns float64, used usage, err error) {
	keys = p.part(keys)
	runtime.GC()                       // collect the previous limiter before timing this one
	l, err := p.Open(Limit{few, keys}) // a low limit, so that no key becomes idle
	if err != nil {
		return 0, usage{}, err
	}
	defer closeLimiter(l)
	before := readUsage()
	took, cpu, allowed := insertSerial(l, keys)
	used = usageSince(before, keys)
	used.cpu = float64(cpu) / float64(keys)
	return float64(took) / float64(keys), used, turn{takes: keys, allowed: allowed}.check(false)
}

// insertSerial takes once from each of a number of new keys. It returns the elapsed time of the takes, and the CPU time
// of the whole process, including replication that finishes after them. It creates each key shortly before its take,
// as a request would, and stops both clocks meanwhile.
func insertSerial(l Limiter, keys int) (took, cpu time.Duration, allowed int) {
	const block = 4000
	self := os.Getpid()
	for first := 0; first < keys; first += block {
		fresh := keysOf(first, min(block, keys-first))
		used, start := process.CPUTime(self), time.Now()
		_, n := plain(l, fresh)
		took += time.Since(start)
		cpu += process.CPUTime(self) - used
		allowed += n
	}
	used := process.CPUTime(self)
	settle(l)
	return took, cpu + process.CPUTime(self) - used, allowed
}

// compareHeap records the memory cost of every keyed limiter.
func compareHeap(log *result.Log, keys int) {
	for _, p := range keyedPeers() {
		perKey, gc, err := measureHeap(p, keys)
		if err != nil {
			log.Fail(insertOne, p.Name, err)
			continue
		}
		log.Note(insertOne, p.Name, "heap", "B/key", perKey)
		if !p.Slow {
			log.Note(insertOne, p.Name, "collection", "ms", gc.Seconds()*1e3)
		}
	}
}

// measureHeap returns a limiter's live bytes per key and node, including the key's text if it is
// stored, and the time that the limiter adds to each garbage collection.
func measureHeap(p Peer, keys int) (perKey float64, gc time.Duration, err error) {
	keys = p.part(keys)
	emptyHeap, emptyTime := collect()
	l, err := (&group{limit: Limit{few, keys}}).open(p)
	if err != nil {
		return 0, 0, err
	}
	settle(l)
	fullHeap, fullTime := collect()
	closeLimiter(l)
	againHeap, againTime := collect()
	// Timers can keep a closed limiter alive for a moment, and it must not count towards the next one.
	for deadline := time.Now().Add(5 * time.Second); againHeap-emptyHeap > (fullHeap-emptyHeap)/10 && time.Now().Before(deadline); {
		time.Sleep(100 * time.Millisecond)
		againHeap, againTime = collect()
	}
	emptyHeap, emptyTime = min(emptyHeap, againHeap), min(emptyTime, againTime) // the first reading may include the previous limiter
	return float64(fullHeap-emptyHeap) / float64(keys*max(1, p.Copies)), fullTime - emptyTime, nil
}

// part returns how many of the keys the peer inserts.
func (p *Peer) part(keys int) int {
	if p.Slow {
		return keys / 10
	}
	return keys
}

// collect returns the live heap and the time of a collection. It takes the fastest of five, because
// noise only adds time.
func collect() (live int64, took time.Duration) {
	runtime.GC() // objects with finalizers need a second collection
	for i := range 5 {
		start := time.Now()
		runtime.GC()
		if one := time.Since(start); i == 0 || one < took {
			took = one
		}
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), took
}
