package gossip

import (
	"fmt"
	"hash/fnv"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// weather is what may happen in a random run.
type faultProfile struct {
	name           string
	lossPercent    int // of a hundred frames
	mayLoseRecords bool
	config         func(*Config)
}

var faultProfiles = []faultProfile{
	{"fair", 0, false, func(*Config) {}},
	{"stormy", 20, false, func(*Config) {}},
	{"stormy without repair", 20, false, func(c *Config) { c.Repairs = false }},
	{"small frames", 10, false, func(c *Config) { c.MaxFrame, c.Window = 150, 4 }},
	{"forgetful", 10, true, func(c *Config) { c.PartitionMemory, c.Timeout = 2000*ms, 500*ms }},
	{"cramped", 10, true, func(c *Config) { c.MaxBytes, c.MaxFrame, c.PartitionMemory, c.MaxRecords = 6000, 150, 5000*ms, 12 }},
}

// Delivery is exactly-once. Whatever the network does, loss, duplicates, reordering, frames
// from long ago, broken sessions, false deaths, crashes and new incarnations, every drain
// is applied once or counted as lost; and where nothing was forgotten nor fell off a log
// nothing is lost. The oracle in world checks each receipt; here the end is checked.
func TestRandomRuns(t *testing.T) {
	seeds := testkit.Size(5, 100, 120)
	for _, kind := range faultProfiles {
		t.Run(kind.name, func(t *testing.T) {
			for seed := range testkit.Seeds(t, seeds) {
				if lost := newRun(t, seed, kind).play(); lost > 0 && !kind.mayLoseRecords {
					t.Errorf("got %d log records lost, want none", lost)
				}
			}
		})
	}
}

// Hostile runs reach the loss of log records. As few as one in a hundred does, so the search starts
// at a seed that is known to.
func TestHostileRunsLoseRecords(t *testing.T) {
	const first, tries = 55, 120
	for _, kind := range faultProfiles {
		if !kind.mayLoseRecords {
			continue
		}
		t.Run(kind.name, func(t *testing.T) {
			for i := range uint64(tries) {
				t.Log("seed", first+i)
				if newRun(t, first+i, kind).play() > 0 {
					return
				}
			}
			t.Errorf("got no log records lost in %d runs", tries)
		})
	}
}

// play makes random steps, checks the result, and returns how many log records were lost.
func (r *randomRun) play() (lost uint64) {
	for range 150 {
		r.step()
	}
	r.healNetwork()
	r.checkDelivery()
	r.checkRecordsConverge()
	for _, n := range r.nodes() {
		lost += n.Lost() - n.lostAtStart
	}
	return lost
}

// A seed gives the same run, to the byte.
func TestRunsRepeat(t *testing.T) {
	for seed := range testkit.Seeds(t, len(faultProfiles)) {
		var sums []uint64
		for range 2 {
			r := newRun(t, seed, faultProfiles[seed%uint64(len(faultProfiles))])
			sum := fnv.New64a()
			for range 150 {
				r.step()
				for _, p := range r.wire {
					fmt.Fprintf(sum, "%x\n", p.data)
				}
			}
			sums = append(sums, sum.Sum64())
		}
		if sums[0] != sums[1] {
			t.Errorf("seed %d ran differently the second time", seed)
		}
	}
}

type randomRun struct {
	*world
	faultProfile
	pastFrames []packet // delivered, and perhaps once more
}

func newRun(t *testing.T, seed uint64, kind faultProfile) *randomRun {
	r := &randomRun{world: newSeededWorld(t, seed), faultProfile: kind}
	r.autoRedial = true
	r.windowExpired = func(k windowKey) bool { return r.now-k.start > 3*k.per }
	for i := range 2 + r.rand.IntN(3) {
		r.addSkewedNode(fmt.Sprint("n", i))
	}
	r.connectAll()
	return r
}

// enter gives birth to a node with a clock of its own.
func (r *randomRun) addSkewedNode(name string) *node {
	n := r.addNode(name, r.config, func(c *Config) { c.Expired = func(e Entry) bool { return e.Per != 0 && r.windowExpired(keyOf(e)) } })
	n.clock = r.rand.Int64N(1e12)
	n.cfg.Born += n.clock
	return n
}

func (r *randomRun) randomNode() *node { ns := r.nodes(); return ns[r.rand.IntN(len(ns))] }

// two are two different nodes.
func (r *randomRun) randomPair() (a, b *node) {
	for a = r.randomNode(); b == nil || b == a; {
		b = r.randomNode()
	}
	return a, b
}

func (r *randomRun) step() {
	switch chance := r.rand.IntN(100); {
	case chance < 30:
		r.logRandomUpdate()
	case chance < 80:
		for range 1 + r.rand.IntN(4) {
			r.deliverRandomFrame()
		}
	case chance < 90:
		r.now += r.rand.Int64N(40 * ms)
	case chance < 92:
		r.now += r.rand.Int64N(900 * ms)
	case chance < 94:
		a, b := r.randomPair()
		a.closeStream(b)
	case chance < 96:
		a, b := r.randomPair()
		a.openStream(b)
	case chance < 97:
		r.failRandomNode()
	case r.mayLoseRecords:
		r.now += r.rand.Int64N(8000 * ms)
	}
	if r.rand.IntN(3) > 0 {
		r.randomNode().tick()
	}
}

// network does something to one frame.
func (r *randomRun) deliverRandomFrame() {
	if len(r.pastFrames) > 0 && r.rand.IntN(20) == 0 {
		r.deliver(r.pastFrames[r.rand.IntN(len(r.pastFrames))])
	}
	if len(r.wire) == 0 {
		return
	}
	i := 0
	if r.rand.IntN(4) == 0 {
		i = r.rand.IntN(len(r.wire))
	}
	p := r.wire[i]
	if r.rand.IntN(10) > 0 {
		r.wire = append(r.wire[:i:i], r.wire[i+1:]...) // else it stays, and comes again
	}
	if len(r.pastFrames) < 40 {
		r.pastFrames = append(r.pastFrames, p)
	} else {
		r.pastFrames[r.rand.IntN(len(r.pastFrames))] = p
	}
	if r.rand.IntN(100) >= r.lossPercent {
		r.deliver(p)
	}
}

// misfortune is a false death, or a crash and a new process of that name.
func (r *randomRun) failRandomNode() {
	a, b := r.randomPair()
	if r.mayLoseRecords && r.rand.IntN(2) == 0 {
		a.closeStream(b)
		a.markDead(b)
		return
	}
	r.crash(b)
	heir := r.addSkewedNode(b.name)
	for _, n := range r.nodes() {
		if n != heir {
			n.closeStream(b)
			heir.markAlive(n)
			if r.rand.IntN(2) == 0 {
				n.markDead(b)
				n.markAlive(heir)
			} else {
				n.markAlive(heir)
				n.markDead(b)
			}
			n.openStream(heir)
			heir.openStream(n)
		}
	}
}
