package sim

// randomOperation performs an operation other than a take, if the limit that it picks has AllOperations set.
// Holds and bans end either during the run or long after it, so that an idle cluster agrees on them.
func (w *World) randomOperation(host int) {
	limit := w.rand.IntN(len(w.opts.Limits))
	if !w.opts.Limits[limit].AllOperations {
		return
	}
	k := w.rand.IntN(w.opts.Limits[limit].Keys)
	switch kind := w.rand.IntN(20); {
	case kind < 8:
		w.randomHold(host, limit, k)
	case kind < 13:
		w.randomCancel()
	case kind < 16:
		w.Return(host, Request{limit, k, w.between(1, 5)})
	case kind < 17:
		w.Reset(host, limit, k)
	case kind < 19:
		w.Ban(host, limit, k, w.randomTTL())
	default:
		w.Ban(host, limit, k, 0)
	}
}

func (w *World) randomTTL() int64 {
	if w.chance(0.3) {
		return 3600 * Second
	}
	return w.between(50*Millisecond, 1500*Millisecond)
}

// randomHold creates a hold and settles it up to twice, at random nodes and times, and with random
// amounts.
func (w *World) randomHold(host, limit, k int) {
	n, ttl := w.between(1, 8), w.randomTTL()
	h := w.Hold(host, Request{limit, k, n}, ttl)
	if h == nil {
		return
	}
	for range w.rand.IntN(3) {
		if w.chance(0.5) {
			host = w.rand.IntN(len(w.nodes))
		}
		actual := []int64{0, w.between(1, n), n, n + w.between(1, 3)}[w.rand.IntN(4)]
		w.After(w.between(0, min(2*ttl, 2*Second)), func() {
			if !w.faultsEnded {
				w.Settle(host, h, actual)
			}
		})
	}
}

// randomCancel cancels a recent take that has not been canceled yet.
func (w *World) randomCancel() {
	if len(w.grants) == 0 {
		return
	}
	last := len(w.grants) - 1
	i := last - w.rand.IntN(min(len(w.grants), 20))
	g := w.grants[i]
	w.grants[i] = w.grants[last]
	w.grants = w.grants[:last]
	if g.key.AllOperations {
		w.Cancel(g)
	}
}
