package sim

// What a sweep over joins is to have met.

// observeHeal notes the first batch after a cut, if drains have coalesced meanwhile.
func (w *World) observeHeal(from, to *Node, f frame) {
	if places := [2]int{from.place, to.place}; w.mended[places] {
		delete(w.mended, places)
		if f.to()-f.from() > 1 {
			w.reach(Healed)
		}
	}
}

// observeEnd notes that a donor is gone before it has given all.
func (w *World) observeEnd(donor *Node) {
	for _, n := range w.nodes {
		if ledger := n.engine.Ledger(); n != donor && !n.gone && n.donor == donor && ledger.Joining() && ledger.Loaded() > 0 {
			w.reach(DonorDeaths)
		}
	}
}

// observeFirst notes that a newcomer is ready for want of anybody who is. If somebody is whom
// membership has not told it of, there are two clusters now, and what the logs of the one do
// not hold any more the other will count as lost.
func (w *World) observeFirst(n *Node) {
	for _, m := range w.nodes {
		if m != n && !m.gone && !m.engine.Joining() {
			w.waive()
			return
		}
	}
}

// observeGiver notes who gave a newcomer chunks, and who else joins.
func (w *World) observeGiver(n, donor *Node) {
	w.reach(TakenOver)
	if n.giver != nil && n.giver != donor {
		w.reach(OtherDonors)
	}
	n.giver = donor
	for _, m := range w.nodes {
		if m != n && !m.gone && m.engine.Joining() {
			w.reach(Together)
			return
		}
	}
}

// observeNumbers looks at the numbers that a frame of an origin found at a node, by key.
func (w *World) observeNumbers(f frame, before []number) {
	diverging, some, others, doubtful, lacks := false, false, false, false, false
	for _, at := range before {
		diverging = diverging || at != before[0]
		doubtful = doubtful || !at.known && at.n > 0
		lacks = lacks || at.known && at.n < f.number()
		some, others = some || at.n <= f.from(), others || at.n >= f.to()
	}
	switch {
	case f.kind == start && doubtful:
		w.reach(Doubtful)
	case f.kind == start && lacks:
		w.reach(OffTheEnd)
	case f.kind == batch && diverging:
		if w.reach(Diverging); some && others {
			w.reach(InPart)
		}
	}
}
