package main

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// A group is contestants that are open at once for the same limit, and their tasks.
type group struct {
	name     string
	peers    []Peer
	limit    Limit
	refusing bool // every key has used up its limit
	tasks    []task
}

// Events a day: plenty are more than any run takes; of few, one counts for hours.
const (
	plenty = 1_000_000_000
	few    = 10
)

// groups are all that limiters do with keys they know. Each has one scenario for one
// goroutine, one for a goroutine on each core, and one with a fence after each take.
func groups(keys int) []group {
	r := rand.New(rand.NewPCG(1, 2))
	hot := keysOf(0, 3)
	refusers := slices.DeleteFunc(slices.Clone(Peers), func(p Peer) bool { return p.Waits })
	keyed := slices.DeleteFunc(slices.Clone(Peers), func(p Peer) bool { return p.Bare })
	with := func(peers []Peer) []Peer { return append(peers, nothing) }
	all := keysOf(0, keys)
	return []group{
		{
			name: "hot", peers: with(slices.Clone(Peers)), limit: Limit{plenty, 3},
			tasks: append(tasks("hot", hot[:1], nil), task{"three/one", threes, feeds(1, hot, nil), true}, task{"three/all", threes, feeds(cores(), hot, nil), true}),
		},
		{name: "refused", peers: refusers, limit: Limit{few, 1}, refusing: true, tasks: tasks("refused", hot[:1], nil)},
		{name: "algorithms", peers: Algorithms, limit: Limit{plenty, 1}, tasks: tasks("algorithms", hot[:1], nil)},
		{name: "algorithms-refused", peers: Algorithms, limit: Limit{few, 1}, refusing: true, tasks: tasks("algorithms-refused", hot[:1], nil)},
		{
			name: "keys", peers: keyed, limit: Limit{plenty, keys},
			tasks: slices.Concat(tasks("uniform", all, uniform(keys, r)), tasks("zipf", all, zipf(keys, r))),
		},
	}
}

func cores() int { return runtime.GOMAXPROCS(0) }

func tasks(name string, keys []string, order []uint32) []task {
	return []task{
		{scenario: name + "/one", loop: plain, feeds: feeds(1, keys, order)},
		{scenario: name + "/all", loop: plain, feeds: feeds(cores(), keys, order)},
		{scenario: name + "/fenced", loop: fencedLoop, feeds: feeds(1, keys, order)},
	}
}

// contestant is a peer whose limiter is open.
type contestant struct {
	Peer
	Limiter
}

// run has all do each task for a slice, in each of so many rounds.
func (g *group) run(log *result.Log, rounds int, slice time.Duration) {
	contestants := g.contestants(log)
	defer func() {
		for _, c := range contestants {
			closeLimiter(c.Limiter)
		}
	}()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	for range rounds {
		runtime.GC()
		for i := range g.tasks {
			g.round(log, &g.tasks[i], contestants, slice)
		}
	}
}

// round has all whom a task suits do it in an order of chance: so nobody always has to follow
// the same, who left the caches and the clock of the processor as he did.
func (g *group) round(log *result.Log, t *task, contestants []contestant, slice time.Duration) {
	contestants = slices.DeleteFunc(slices.Clone(contestants), func(c contestant) bool { return !t.suits(c.Peer) })
	turns := make([]turn, len(contestants))
	for _, i := range rand.Perm(len(contestants)) {
		turns[i] = contestants[i].turn(t, slice)
	}
	times := map[string]float64{}
	for i, shown := range turns {
		name := contestants[i].Name
		if err := shown.check(g.refusing); err != nil {
			log.Fail(t.scenario, name, err)
			continue
		}
		times[name] = shown.time
		log.Note(t.scenario, name, "time", "ns/op", shown.time)
		log.Note(t.scenario, name, "bytes", "B/op", shown.bytes)
		log.Note(t.scenario, name, "allocs", "allocs/op", shown.allocs)
	}
	ratios(log, t.scenario, times)
}

// turn is a contestant's slice. One that tells a peer in the background has a whole interval,
// for it does so once in each; it has done so when that begins, and is waited for when it is
// over: so it bears that cost itself.
func (c contestant) turn(t *task, slice time.Duration) turn {
	if c.Copies > 1 {
		slice = min(4*slice, syncInterval) // a smoke has less
		t.do(c, slice)
		defer settle(c.Limiter)
	}
	return t.do(c, slice)
}

// ratios notes Stint's time over that of each other in the same round, for the machine may
// be slower in the next.
func ratios(log *result.Log, scenario string, times map[string]float64) {
	for _, p := range Peers[2:] {
		for i, metric := range []string{"ratio", "gossip-ratio"} {
			if stint, its := times[Peers[i].Name], times[p.Name]; stint > 0 && its > 0 {
				log.Note(scenario, p.Name, metric, Peers[i].Name+"/peer", stint/its)
			}
		}
	}
}

// contestants opens all limiters. One that fails is noted, and the rest goes on.
func (g *group) contestants(log *result.Log) (all []contestant) {
	for _, p := range g.peers {
		l, err := g.open(p)
		if err != nil {
			for _, t := range g.tasks {
				if t.suits(p) {
					log.Fail(t.scenario, p.Name, err)
				}
			}
			continue
		}
		all = append(all, contestant{p, l})
	}
	return all
}

// open opens a limiter and has it know its keys, or refuse them.
func (g *group) open(p Peer) (Limiter, error) {
	l, err := p.Open(g.limit)
	if err != nil {
		return nil, err
	}
	if err := g.prepare(l); err != nil {
		closeLimiter(l)
		return nil, err
	}
	return l, nil
}

func (g *group) prepare(l Limiter) error {
	if g.refusing {
		key := keysOf(0, 1)[0]
		for range g.limit.Events + 1 {
			if !l.Allow(key) {
				return nil
			}
		}
		return fmt.Errorf("allowed %d events with a limit of %d", g.limit.Events+1, g.limit.Events)
	}
	var all sync.WaitGroup
	for first := 0; first < g.limit.Keys; first += 10_000 * cores() { // so that not all are in hand at once
		for core := range cores() {
			from := first + 10_000*core
			all.Go(func() {
				for _, key := range keysOf(from, max(0, min(10_000, g.limit.Keys-from))) {
					know(l, key)
				}
			})
		}
		all.Wait()
	}
	return nil
}

// know has a limiter know a key, and not forget it while others have their turns.
func know(l Limiter, key string) {
	if k, ok := l.(interface{ Keep(key string) }); ok {
		k.Keep(key)
		return
	}
	l.Allow(key)
}
