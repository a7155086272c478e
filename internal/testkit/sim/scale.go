package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
)

// ScaleOptions is the workload of [Scale]. The limit is Rate events per second, with a burst of Rate.
// Each of Keys keys gets Demand times that rate, at random nodes.
type ScaleOptions struct {
	Nodes  int
	Keys   int
	Rate   int64
	Demand float64
	Delay  int64 // of frames, one way, ns
	Lasts  int64 // ns of virtual time
	Seed   uint64
}

// Growth holds the results of [Scale], and the model's predictions. Rates are per second of virtual
// time and node, in the mean over all nodes.
type Growth struct {
	Batches, Frames, Bytes float64 // sent: batches, frames of all kinds, and their bytes
	CPU                    float64 // seconds of this process, takes included, sockets not
	Heap                   float64 // bytes of memory in use for a node
	Lag                    int64   // ns, replication lag plus a round trip: the mean over all pairs
	Excess                 int64   // events allowed beyond burst and rate over any interval: the worst key
	Allowed                float64 // a share of what one central bucket allows of the same takes
	Settled                int64   // ns from the last take until all had acknowledged all

	ModelBatches, ModelBytes, ModelExcess float64
}

// Scale runs real engines, tables and logs in virtual time. It has no oracle, so it can run clusters
// that are too large for a [World]. It fails if some update is never replicated.
func Scale(c ScaleOptions) (Growth, error) {
	before := heapInUse()
	f := newField(c)
	if err := f.connectAll(); err != nil {
		return Growth{}, err
	}
	g := f.load()
	settled := f.now
	for !f.quiet() {
		if f.now-settled > 60*Second {
			return g, fmt.Errorf("after a minute of calm not all %d nodes had heard all", c.Nodes)
		}
		f.until(f.now + Millisecond)
	}
	g.Settled = f.now - settled
	g.Heap = float64(heapInUse()-before) / float64(c.Nodes)
	g.model(c)
	runtime.KeepAlive(f)
	return g, nil
}

// heapInUse returns the size of the live heap.
func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // what finalizers and pools held on to
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// model predicts the traffic: updates go to each peer as they arise, but only every g,
// with an entry for each key that was taken of since; at the limit, where all is urgent, what
// is too much is what the others spend in τ + g.
func (g *Growth) model(c ScaleOptions) {
	const perBatch, perEntry = 80, 12
	n, keys := float64(c.Nodes), float64(c.Keys)
	gap := max(0.002, 0.0005*n)
	each := float64(c.Rate) / n // of a key at a node, admitted a second
	entries := keys * (1 - math.Exp(-each*gap)) / gap
	g.ModelBatches = (n - 1) * min(1/gap, each*keys)
	g.ModelBytes = g.ModelBatches*perBatch + (n-1)*entries*perEntry
	g.ModelExcess = (n - 1) / n * float64(c.Rate) * (gap + float64(c.Delay)/1e9)
}

// field is a crowd at work.
type field struct {
	ScaleOptions
	now    int64
	rand   *rand.Rand
	queue  queue
	nodes  []*member
	hashes []uint64
	lost   error

	batches, frames, bytes int64
}

type member struct {
	*replica.Engine
	table *table.Table
	limit *table.Limit
	next  int64 // when a step is due; an event stands for it
}

func newField(c ScaleOptions) *field {
	f := &field{ScaleOptions: c, now: Second, rand: rand.New(rand.NewPCG(c.Seed, 0x5343414c))}
	for i := range c.Nodes {
		f.nodes = append(f.nodes, f.member(uint64(i+1)))
	}
	for i := range c.Keys {
		f.hashes = append(f.hashes, f.nodes[0].limit.Hash(fmt.Sprint("key", i)))
	}
	return f
}

func (f *field) member(id uint64) *member {
	m := &member{next: never}
	m.table = table.New(table.Config{MaxKeys: max(2*f.Keys, 1024), Record: true, Poke: func() {
		if m.Poke() {
			f.wake(m, f.now)
		}
	}})
	m.Engine = replica.New(f.now, replica.Config{
		Table: m.table, Parse: func(string) table.Def { return table.Def{} },
		Ledger: gossip.Config{Incarnation: id, Rand: f.rand.Uint64},
		Send:   func(frame gossip.Frame) { f.send(id, frame) },
		Redial: func(to uint64) { f.lost = fmt.Errorf("n%d gave up its stream to n%d", id, to) },
		Note:   func(gossip.Note) {},
	})
	limit, err := m.table.Define("scale", table.Def{Kind: table.Bucket, Bucket: bucket.New(f.Rate, Second, f.Rate), Shared: true})
	if err != nil {
		panic(err) // the first limit of an empty table
	}
	m.limit = limit
	m.Define(f.now, gossip.Definition{ID: limit.ID(), Name: "scale", Text: fmt.Sprintf("%d/s", f.Rate)})
	return m
}

// connectAll establishes a session between every pair of nodes.
func (f *field) connectAll() error {
	for i, m := range f.nodes {
		for j := range f.nodes {
			if i != j {
				m.Up(f.now, uint64(j+1), "")
				m.Open(f.now, uint64(j+1))
			}
		}
		f.wake(m, f.now)
	}
	f.until(f.now + 3*Second)
	for i, m := range f.nodes {
		if !m.Heard(0) || !m.Quiet() {
			return fmt.Errorf("n%d is not in session with all", i+1)
		}
	}
	return f.lost
}

func (f *field) quiet() bool {
	for _, m := range f.nodes {
		if !m.Quiet() {
			return false
		}
	}
	return true
}

// send delivers a frame after the delay; the receiver looks at what came at one instant once.
func (f *field) send(from uint64, frame gossip.Frame) {
	data, to := frame.Bytes(), f.nodes[frame.To-1]
	f.frames++
	f.bytes += int64(len(data))
	if frame.Body != nil {
		f.batches++
	}
	f.queue.push(f.now+f.Delay, func() {
		if err := to.Receive(f.now, from, data); err != nil {
			f.lost = err
		}
		f.wake(to, f.now)
	})
}

// wake has a member step at a time, or sooner.
func (f *field) wake(m *member, at int64) {
	if at >= m.next {
		return
	}
	m.next = at
	f.queue.push(at, func() {
		if m.next == at { // else an earlier one was
			m.next = never
			f.wake(m, max(m.Step(f.now), f.now+1))
		}
	})
}

// until lets time pass.
func (f *field) until(end int64) {
	for len(f.queue.heap) > 0 && f.queue.heap[0].at <= end {
		e := f.queue.pop()
		f.now = e.at
		e.run()
	}
	f.now = end
}

// load takes as the crowd says. What is measured begins after a second, when the bursts are
// used up and everybody is at the limit.
func (f *field) load() (g Growth) {
	central, truth := make([]ideal, f.Keys), make([]ideal, f.Keys)
	rate := float64(f.Rate) * f.Demand * float64(f.Keys)
	start := f.now
	end, began := start+f.Lasts, start+f.warmUp()
	var admitted, expected int64
	var cpu time.Time
	for measuring := false; f.now < end; {
		f.until(f.now + 1 + int64(f.rand.ExpFloat64()*float64(Second)/rate))
		if !measuring && f.now >= began {
			measuring, cpu = true, time.Now()
			f.batches, f.frames, f.bytes, admitted, expected = 0, 0, 0, 0, 0
		}
		m, k := f.nodes[f.rand.IntN(f.Nodes)], f.rand.IntN(f.Keys)
		truth[k].drain(f.now, f.Rate)
		central[k].drain(f.now, f.Rate)
		if m.table.Take(m.limit, f.hashes[k], f.now, 1).OK {
			truth[k].level++
			admitted++
			g.Excess = max(g.Excess, int64(math.Ceil(truth[k].level-1e-6))-f.Rate)
		}
		if central[k].level+1 <= float64(f.Rate) {
			central[k].level++
			expected++
		}
	}
	per := float64(f.Nodes) * float64(f.now-began) / 1e9
	g.CPU = time.Since(cpu).Seconds() / per
	g.Batches, g.Frames, g.Bytes = float64(f.batches)/per, float64(f.frames)/per, float64(f.bytes)/per
	g.Allowed = float64(admitted) / float64(max(expected, 1))
	g.Lag = f.lag()
	return g
}

// warmUp is how long the bursts last, about, and what a beat is late after them.
func (f *field) warmUp() int64 {
	used := int64(Second)
	if f.Demand > 1 {
		used = int64(float64(Second) / (f.Demand - 1))
	}
	return min(used+Second/2, f.Lasts/2)
}

// lag is the mean over all pairs.
func (f *field) lag() (ns int64) {
	pairs := 0
	for _, m := range f.nodes {
		for _, l := range m.Links(f.now) {
			ns += l.Lag
			pairs++
		}
	}
	return ns / int64(max(pairs, 1))
}

// ideal is a bucket's level as one who sees all takes at once knows it.
type ideal struct {
	level float64
	at    int64
}

func (b *ideal) drain(now, rate int64) {
	b.level = max(b.level-float64(now-b.at)/1e9*float64(rate), 0)
	b.at = now
}
