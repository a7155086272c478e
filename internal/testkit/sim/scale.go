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
	Delay  int64 // one-way network delay, in ns
	Lasts  int64 // duration of the load, in ns of virtual time
	Seed   uint64
}

// Growth holds the results of [Scale], and the model's predictions. Rates are per node and per second
// of virtual time, averaged over all nodes.
type Growth struct {
	Batches, Frames, Bytes float64 // sent: batches, frames of all kinds, and their bytes
	CPU                    float64 // seconds of real time to simulate it, which includes takes but no network I/O
	Heap                   float64 // bytes of live heap per node
	Lag                    int64   // ns, replication lag plus a round trip: the mean over all pairs
	Excess                 int64   // the largest overshoot of any key over any interval, in events
	Allowed                float64 // allowed events, relative to one central bucket that gets the same takes
	Settled                int64   // ns from the last take until every update was acknowledged

	ModelBatches, ModelBytes, ModelExcess float64
}

// Scale runs real engines, tables and logs in virtual time. It has no oracle, so it can run clusters
// that are too large for a [World]. It fails if some update is never replicated.
func Scale(o ScaleOptions) (Growth, error) {
	before := heapInUse()
	c := newScaleCluster(o)
	if err := c.connectAll(); err != nil {
		return Growth{}, err
	}

	g := c.runLoad()
	loadEnd := c.now
	for !c.replicated() {
		if c.now-loadEnd > 60*Second {
			return g, fmt.Errorf("the %d nodes still have unacknowledged updates a minute after the last take", o.Nodes)
		}
		c.runUntil(c.now + Millisecond)
	}

	g.Settled = c.now - loadEnd
	g.Heap = float64(heapInUse()-before) / float64(o.Nodes)
	g.predict(o)
	runtime.KeepAlive(c)
	return g, nil
}

// heapInUse returns the size of the live heap.
func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second collection frees what finalizers and pools retained
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// predict fills in the predicted traffic and overshoot. At the limit every update is urgent, so a node
// sends it to each peer at once, but sends at most one batch per batch interval. A batch has an entry for
// each key used since the previous one. The overshoot is what the other nodes consume during one network
// delay plus one batch interval.
func (g *Growth) predict(o ScaleOptions) {
	const bytesPerBatch, bytesPerEntry = 80, 12
	n, keys := float64(o.Nodes), float64(o.Keys)
	batchInterval := max(0.002, 0.0005*n) // seconds
	keyRate := float64(o.Rate) / n        // events per second that one node allows for one key
	entryRate := keys * (1 - math.Exp(-keyRate*batchInterval)) / batchInterval
	g.ModelBatches = (n - 1) * min(1/batchInterval, keyRate*keys)
	g.ModelBytes = g.ModelBatches*bytesPerBatch + (n-1)*entryRate*bytesPerEntry
	g.ModelExcess = (n - 1) / n * float64(o.Rate) * (batchInterval + float64(o.Delay)/1e9)
}

// scaleCluster is the cluster that [Scale] simulates: its nodes, virtual time and traffic counters.
type scaleCluster struct {
	ScaleOptions
	now    int64
	rand   *rand.Rand
	queue  queue
	nodes  []*scaleNode
	hashes []uint64
	err    error // the latest redial or rejected frame

	batches, frames, bytes int64
}

// scaleNode is one node of a scaleCluster.
type scaleNode struct {
	*replica.Engine
	table  *table.Table
	limit  *table.Limit
	wakeAt int64 // the time of its next scheduled step, or never
}

func newScaleCluster(o ScaleOptions) *scaleCluster {
	c := &scaleCluster{ScaleOptions: o, now: Second, rand: rand.New(rand.NewPCG(o.Seed, 0x5343414c))}
	for i := range o.Nodes {
		c.nodes = append(c.nodes, c.newNode(uint64(i+1)))
	}
	for i := range o.Keys {
		c.hashes = append(c.hashes, c.nodes[0].limit.Hash(fmt.Sprint("key", i)))
	}
	return c
}

func (c *scaleCluster) newNode(id uint64) *scaleNode {
	m := &scaleNode{wakeAt: never}
	m.table = table.New(table.Config{MaxKeys: max(2*c.Keys, 1024), Record: true, Poke: func() {
		if m.Poke() {
			c.wake(m, c.now)
		}
	}})
	m.Engine = replica.New(c.now, replica.Config{
		Table: m.table, Parse: func(string) table.Def { return table.Def{} },
		Ledger: gossip.Config{Incarnation: id, Rand: c.rand.Uint64},
		Send:   func(frame gossip.Frame) { c.send(id, frame) },
		Redial: func(to uint64) { c.err = fmt.Errorf("n%d asked to redial n%d", id, to) },
		Note:   func(gossip.Note) {},
	})
	limit, err := m.table.Define("scale", table.Def{Kind: table.Bucket, Bucket: bucket.New(c.Rate, Second, c.Rate), Shared: true})
	if err != nil {
		panic(err) // defining the first limit of an empty table cannot fail
	}
	m.limit = limit
	m.Define(c.now, gossip.Definition{ID: limit.ID(), Name: "scale", Text: fmt.Sprintf("%d/s", c.Rate)})
	return m
}

// connectAll establishes a session between every pair of nodes.
func (c *scaleCluster) connectAll() error {
	for i, m := range c.nodes {
		for j := range c.nodes {
			if i != j {
				m.Up(c.now, uint64(j+1), "")
				m.Open(c.now, uint64(j+1))
			}
		}
		c.wake(m, c.now)
	}
	c.runUntil(c.now + 3*Second)
	for i, m := range c.nodes {
		if !m.Heard(0) || !m.Quiet() {
			return fmt.Errorf("n%d has not established a session with every peer", i+1)
		}
	}
	return c.err
}

// replicated reports whether all peers have acknowledged every node's log.
func (c *scaleCluster) replicated() bool {
	for _, m := range c.nodes {
		if !m.Quiet() {
			return false
		}
	}
	return true
}

// send delivers a frame after the network delay. The receiver steps once for all frames that arrive at the
// same instant.
func (c *scaleCluster) send(from uint64, frame gossip.Frame) {
	data, to := frame.Bytes(), c.nodes[frame.To-1]
	c.frames++
	c.bytes += int64(len(data))
	if frame.Body != nil {
		c.batches++
	}
	c.queue.push(c.now+c.Delay, func() {
		if err := to.Receive(c.now, from, data); err != nil {
			c.err = err
		}
		c.wake(to, c.now)
	})
}

// wake schedules a step of m at the given time, unless one is already due by then.
func (c *scaleCluster) wake(m *scaleNode, at int64) {
	if at >= m.wakeAt {
		return
	}
	m.wakeAt = at
	c.queue.push(at, func() {
		if m.wakeAt == at { // otherwise an earlier step has replaced this one
			m.wakeAt = never
			c.wake(m, max(m.Step(c.now), c.now+1))
		}
	})
}

// runUntil runs the scheduled events, and advances virtual time to end.
func (c *scaleCluster) runUntil(end int64) {
	for len(c.queue.heap) > 0 && c.queue.heap[0].at <= end {
		e := c.queue.pop()
		c.now = e.at
		e.run()
	}
	c.now = end
}

// runLoad runs the workload and returns its results. Traffic, CPU and allowed events are measured only
// after the warm-up. Overshoot is measured throughout.
func (c *scaleCluster) runLoad() (g Growth) {
	// By key, central counts what one central bucket would allow, and actual what the cluster allows.
	central, actual := make([]idealBucket, c.Keys), make([]idealBucket, c.Keys)
	rate := float64(c.Rate) * c.Demand * float64(c.Keys)
	start := c.now
	end, measureFrom := start+c.Lasts, start+c.warmUp()

	var allowed, centralAllowed int64
	var realStart time.Time
	for measuring := false; c.now < end; {
		c.runUntil(c.now + 1 + int64(c.rand.ExpFloat64()*float64(Second)/rate))
		if !measuring && c.now >= measureFrom {
			measuring, realStart = true, time.Now()
			c.batches, c.frames, c.bytes, allowed, centralAllowed = 0, 0, 0, 0, 0
		}

		m, k := c.nodes[c.rand.IntN(c.Nodes)], c.rand.IntN(c.Keys)
		actual[k].refill(c.now, c.Rate)
		central[k].refill(c.now, c.Rate)
		if m.table.Take(m.limit, c.hashes[k], c.now, 1).OK {
			actual[k].usage++
			allowed++
			g.Excess = max(g.Excess, int64(math.Ceil(actual[k].usage-1e-6))-c.Rate)
		}
		if central[k].usage+1 <= float64(c.Rate) {
			central[k].usage++
			centralAllowed++
		}
	}

	nodeSeconds := float64(c.Nodes) * float64(c.now-measureFrom) / 1e9
	g.CPU = time.Since(realStart).Seconds() / nodeSeconds
	g.Batches, g.Frames, g.Bytes = float64(c.batches)/nodeSeconds, float64(c.frames)/nodeSeconds, float64(c.bytes)/nodeSeconds
	g.Allowed = float64(allowed) / float64(max(centralAllowed, 1))
	g.Lag = c.lag()
	return g
}

// warmUp returns roughly how long the load needs to use up each key's burst, plus half a second for that
// usage to replicate. It is at most half of the run.
func (c *scaleCluster) warmUp() int64 {
	untilEmpty := int64(Second)
	if c.Demand > 1 {
		untilEmpty = int64(float64(Second) / (c.Demand - 1))
	}
	return min(untilEmpty+Second/2, c.Lasts/2)
}

// lag returns the mean replication lag over all pairs of nodes.
func (c *scaleCluster) lag() (ns int64) {
	pairs := 0
	for _, m := range c.nodes {
		for _, l := range m.Links(c.now) {
			ns += l.Lag
			pairs++
		}
	}
	return ns / int64(max(pairs, 1))
}

// idealBucket is a token bucket that counts the takes of all nodes with no replication lag.
type idealBucket struct {
	usage float64 // events that have not refilled yet
	at    int64   // the time of the last refill
}

func (b *idealBucket) refill(now, rate int64) {
	b.usage = max(b.usage-float64(now-b.at)/1e9*float64(rate), 0)
	b.at = now
}
