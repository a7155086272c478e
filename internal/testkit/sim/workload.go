package sim

// Load describes traffic. Requests arrive at random times, nodes and keys, at a mean rate of PerSecond.
type Load struct {
	PerSecond    float64
	Even         bool      // requests arrive at equal intervals, round-robin
	Nodes        []float64 // load weights: each node's relative share of the requests; default equal
	Limits       []int     // the limits to use; default all
	Most         int64     // the most events per request; default 1
	Hot          float64   // the share that goes to the first key of its limit
	Both         float64   // the share of requests for two limits at once
	NonTakeShare float64   // the share of operations other than takes
	On, Off      int64     // durations of traffic and pauses; 0: no pauses
}

// Drive starts a load that runs for the given duration.
func (w *World) Drive(l Load, duration int64) {
	interval, end := int64(Second/l.PerSecond), w.now+duration
	began, turn := w.now, 0
	var next func()
	next = func() {
		if w.now >= end {
			return
		}
		if l.On == 0 || (w.now-began)%(l.On+l.Off) < l.On {
			w.sendRequest(&l, turn)
			turn++
		}
		if l.Even {
			w.After(interval, next)
		} else {
			w.After(1+w.rand.Int64N(2*interval), next)
		}
	}
	w.After(0, next)
}

func (w *World) sendRequest(l *Load, turn int) {
	host := turn % len(w.nodes)
	if !l.Even {
		host = w.pick(l.Nodes)
	}
	if w.chance(l.NonTakeShare) {
		w.randomOperation(host)
		return
	}
	a := w.randomRequest(l)
	if !w.chance(l.Both) {
		w.Take(host, a)
		return
	}
	b := w.randomRequest(l)
	for b.Limit == a.Limit && b.Key == a.Key {
		b = w.randomRequest(l)
	}
	w.TakeAll(host, a, b)
}

func (w *World) randomRequest(l *Load) Request {
	a := Request{Limit: w.rand.IntN(len(w.opts.Limits)), N: 1}
	if len(l.Limits) > 0 {
		a.Limit = l.Limits[w.rand.IntN(len(l.Limits))]
	}
	if !w.chance(l.Hot) {
		a.Key = w.rand.IntN(w.opts.Limits[a.Limit].Keys)
	}
	if l.Most > 1 {
		a.N += w.rand.Int64N(l.Most)
	}
	return a
}

// pick returns a random host, weighted by shares.
func (w *World) pick(shares []float64) int {
	if len(shares) == 0 {
		return w.rand.IntN(len(w.nodes))
	}
	sum := 0.0
	for _, s := range shares {
		sum += s
	}
	x := w.rand.Float64() * sum
	for host, s := range shares {
		if x -= s; x < 0 {
			return host
		}
	}
	return len(shares) - 1
}

// Burst sends simultaneous requests for one event of a key to every node.
func (w *World) Burst(limit, k, perNode int) {
	for host := range w.nodes {
		for range perNode {
			w.Take(host, Request{limit, k, 1})
		}
	}
}
