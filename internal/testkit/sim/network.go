package sim

// link is a node's outgoing stream to one peer. Its frames arrive in order, except for Net.Reorder.
// When it breaks, each frame in transit is lost with a probability of one half.
type link struct {
	peer  *Node
	up    bool
	epoch int   // incremented when it breaks
	last  int64 // when the last frame in order arrives
}

// partition blocks one direction between two hosts. Frames are either lost or queued until it heals.
type partition struct {
	queueFrames bool
	queued      []func()
}

// send is the engine's Send callback. It accepts a frame if the stream is open, and does not
// guarantee delivery.
func (n *Node) send(to uint64, data []byte) {
	w, l := n.w, n.links[to]
	if l == nil || !l.up || n.gone {
		return
	}
	w.observeSend(n, l.peer, data)
	if w.opts.Mutant.Send != nil {
		w.opts.Mutant.Send(w, n, l.peer, data)
	}
	w.transmit(n, l, data)
	if !w.faultsEnded && w.chance(w.opts.Net.Double) {
		w.transmit(n, l, data)
	}
}

func (w *World) transmit(n *Node, l *link, data []byte) {
	if !w.faultsEnded && w.chance(w.opts.Net.Loss) {
		w.tracef("%v→%v lost: %v", n, l.peer, lazyFrame(data))
		return
	}
	delay := w.opts.Net.Delay
	if w.opts.Net.Jitter > 0 {
		delay += w.rand.Int64N(w.opts.Net.Jitter + 1)
	}
	at := w.now + delay
	if w.faultsEnded || !w.chance(w.opts.Net.Reorder) {
		at = max(at, l.last)
		l.last = at
	}
	peer, epoch := l.peer, l.epoch
	arrive := func() {
		if epoch != l.epoch && w.chance(0.5) {
			return // its stream broke
		}
		w.deliver(n, peer, data)
	}
	if c := w.partitions[[2]int{n.host, peer.host}]; c != nil {
		if c.queueFrames {
			c.queued = append(c.queued, arrive)
		}
		return
	}
	w.At(at, arrive)
}

// deliver passes a frame to a node, unless it has stopped.
func (w *World) deliver(from, to *Node, data []byte) {
	if to.stalled > w.now {
		w.At(to.stalled, func() { w.deliver(from, to, data) })
		return
	}
	if w.opts.Mutant.Deliver != nil {
		data = w.opts.Mutant.Deliver(w, from, to, data)
	}
	w.observeDelivery(from, to, data)
	if to.gone {
		return
	}
	w.tracef("%v→%v %v", from, to, lazyFrame(data))
	to.receive(from, data)
}

// dial opens the stream to a peer as soon as neither direction is partitioned.
func (n *Node) dial(l *link, in int64) {
	w := n.w
	w.After(in, func() {
		there, back := w.partitions[[2]int{n.host, l.peer.host}], w.partitions[[2]int{l.peer.host, n.host}]
		switch {
		case n.gone || l.up || n.links[l.peer.id] != l:
		case l.peer.gone || there != nil || back != nil:
			n.dial(l, w.between(20*Millisecond, 300*Millisecond))
		default:
			l.up = true
			w.tracef("%v→%v open", n, l.peer)
			n.withEngine(func(now int64) { n.engine.Open(now, l.peer.id) })
		}
	})
}

// breakLink breaks the stream, and dials again after redialIn.
func (n *Node) breakLink(l *link, redialIn int64) {
	if n.gone || !l.up || n.links[l.peer.id] != l {
		return
	}
	l.up = false
	l.epoch++
	n.w.tracef("%v→%v broken", n, l.peer)
	n.withEngine(func(int64) { n.engine.Closed(l.peer.id) })
	n.dial(l, redialIn)
}

// redial is the engine's callback to request a new stream.
func (n *Node) redial(to uint64) {
	n.w.reach(Redials)
	if l := n.links[to]; l != nil {
		n.w.tracef("%v→%v to be redialled", n, l.peer)
		n.w.After(0, func() { n.breakLink(l, n.w.between(Millisecond, 20*Millisecond)) })
	}
}

// partition blocks the frames from one host to another.
func (w *World) partition(from, to int, queueFrames bool) {
	if w.partitions[[2]int{from, to}] == nil {
		w.tracef("n%d→n%d cut", from, to)
		w.partitions[[2]int{from, to}] = &partition{queueFrames: queueFrames}
	}
}

func (w *World) healPartition(from, to int) {
	c := w.partitions[[2]int{from, to}]
	if c == nil {
		return
	}
	w.tracef("n%d→n%d healed, %d frames held", from, to, len(c.queued))
	delete(w.partitions, [2]int{from, to})
	w.healed[[2]int{from, to}] = true
	for _, arrive := range c.queued {
		w.After(w.opts.Net.Delay, arrive)
	}
}

// lazyFrame is a frame that is decoded only when it is printed.
type lazyFrame []byte

// String describes the frame.
func (d lazyFrame) String() string { return readFrame(d).String() }
