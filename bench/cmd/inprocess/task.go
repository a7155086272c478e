package main

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"
)

// A task is work that all contestants do, by turns.
type task struct {
	scenario string
	loop     loop
	feeds    []*feed // one for each goroutine
	keyed    bool    // makes no sense with one count for all keys
}

func (t *task) suits(p Peer) bool { return !t.keyed || !p.Bare }

// A loop has a limiter take from some keys. It returns how many takes that were, and how many
// were admitted.
type loop func(l Limiter, keys []string) (takes, admitted int)

func plain(l Limiter, keys []string) (takes, admitted int) {
	for _, key := range keys {
		if l.Allow(key) {
			admitted++
		}
	}
	return len(keys), admitted
}

// fencedLoop lets no take begin before the one before it is done: a processor works on
// several rounds of a short loop at once, but a program seldom takes twice in a row.
func fencedLoop(l Limiter, keys []string) (takes, admitted int) {
	for _, key := range keys {
		if l.Allow(key) {
			admitted++
		}
		fence()
	}
	return len(keys), admitted
}

// threes takes of three keys each time.
func threes(l Limiter, keys []string) (takes, admitted int) {
	t, ok := l.(Together)
	for ; len(keys) >= 3; keys = keys[3:] {
		if ok && t.AllowThree((*[3]string)(keys)) || !ok && l.Allow(keys[0]) && l.Allow(keys[1]) && l.Allow(keys[2]) {
			admitted++
		}
		takes++
	}
	return takes, admitted
}

// A turn is what a limiter showed in a slice of time.
type turn struct {
	time            float64 // ns of a take
	bytes, allocs   float64 // of a take
	takes, admitted int
}

// do has a contestant at work on the task for so long. What disturbs one that works alone is
// not its fault, and does not count; where goroutines wait for each other, that is the work.
func (t *task) do(c contestant, slice time.Duration) (shown turn) {
	lanes := make([]lane, len(t.feeds))
	alone := len(lanes) == 1 && c.Copies < 2
	var all sync.WaitGroup
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range lanes {
		all.Go(func() { lanes[i].run(t.loop, c.Limiter, t.feeds[i], slice) })
	}
	all.Wait()
	runtime.ReadMemStats(&after)
	var took time.Duration
	var counted int
	for _, one := range lanes {
		blocks := one.blocks
		if alone {
			blocks = one.undisturbed()
		}
		for _, d := range blocks {
			took += d
		}
		counted += len(blocks) * one.takes / len(one.blocks)
		shown.takes += one.takes
		shown.admitted += one.admitted
	}
	shown.time = float64(took) / float64(counted) / float64(len(lanes))
	shown.bytes = float64((after.TotalAlloc - before.TotalAlloc) / uint64(shown.takes)) // whole, as Go's benchmarks
	shown.allocs = float64((after.Mallocs - before.Mallocs) / uint64(shown.takes))
	return shown
}

// A lane is the part of one goroutine in a turn.
type lane struct {
	blocks          []time.Duration // how long each block took
	takes, admitted int
}

func (n *lane) run(work loop, l Limiter, f *feed, slice time.Duration) {
	n.blocks = f.times[:0]
	for sum := time.Duration(0); sum < slice; {
		keys := f.next()
		start := time.Now()
		takes, admitted := work(l, keys)
		took := time.Since(start)
		n.blocks = append(n.blocks, took)
		n.takes += takes
		n.admitted += admitted
		sum += min(took, slice/20) // or an interruption would be all that there is
	}
	f.times = n.blocks
}

// undisturbed returns the blocks but for those that took ten times as long as is usual: the
// machine did something else then. It sorts them.
func (n *lane) undisturbed() []time.Duration {
	slices.Sort(n.blocks)
	most := 10 * n.blocks[len(n.blocks)/2]
	end, _ := slices.BinarySearch(n.blocks, most+1)
	return n.blocks[:end]
}

// check says whether the limiter did what was to be measured.
func (shown turn) check(refusing bool) error {
	want := shown.takes
	if refusing {
		want = 0
	}
	if shown.admitted != want {
		return fmt.Errorf("allowed %d of %d takes, want %d", shown.admitted, shown.takes, want)
	}
	return nil
}
