package sim

import (
	"maps"
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/window"
)

// file is a state file of a place, as the root package writes it: part by part, each cut
// at its own moment, all times from when the writing began.
type file struct {
	by     *Node
	began  int64 // virtual
	moment int64 // the same by the node's clock
	wall   int64 // the same in cluster time
	parts  []filePart
	bans   []fileRecord

	given map[int]*given // by key: what the oracle knows to be in it
}

type filePart struct {
	replica.Part
	defs  []Limit // by which the rows go
	basis []byte
	rows  []fileRow
	holds []fileRecord
}

type fileRow struct {
	limit uint64
	table.Saved
}

type fileRecord struct {
	gossip.Record
	charged, life int64
}

// save has a node write its file; the one before stays until it is whole.
func (n *Node) save() {
	if !n.gone && !n.saving {
		n.saving = true
		f := &file{by: n, began: n.w.now, moment: n.now(), wall: n.cluster(), given: make(map[int]*given)}
		n.write(f, 0, true)
	}
}

// saveAtOnce is save without a pause.
func (n *Node) saveAtOnce() {
	n.write(&file{by: n, began: n.w.now, moment: n.now(), wall: n.cluster(), given: make(map[int]*given)}, 0, false)
}

// write writes the part from a chunk on, and then the others, pausing in between or not.
func (n *Node) write(f *file, from int, pausing bool) {
	w := n.w
	for !n.gone {
		if from == gossip.Chunks {
			n.saving = false
			for _, r := range n.engine.SavedBans() {
				f.bans = append(f.bans, fileRecord{Record: r, life: n.engine.Life(&r)})
			}
			w.tracef("%v has written its file", n)
			w.files[n.place] = f
			return
		}
		if from = n.writePart(f, from); pausing {
			w.After(w.between(0, 3*Millisecond), func() { n.write(f, from, true) })
			return
		}
	}
}

func (n *Node) writePart(f *file, from int) (to int) {
	p := filePart{defs: slices.Clone(n.defs)}
	n.act(func(now int64) {
		n.book.charged, n.stepping = n.book.charged[:0], true // Save expires holds first
		p.Part = n.engine.Save(now, from, func(l *table.Limit, s *table.Saved) {
			row := fileRow{l.ID(), *s}
			row.Log = slices.Clone(s.Log)
			p.rows = append(p.rows, row)
		})
		n.stepping = false
		n.expires()
		n.seal()
		maps.Copy(f.given, n.givenIn(p.From, p.To))
		p.basis = p.Basis.Encode(f.wall - f.moment)
		if n.w.opts.OldFiles {
			p.Provenance, p.basis = nil, nil
		}
		for _, h := range p.Holds {
			p.holds = append(p.holds, fileRecord{h.Record, h.Charged, n.engine.Life(&h.Record)})
		}
	})
	f.parts = append(f.parts, p)
	return p.To
}

// read puts a file into the table of a node that has just been born, before it has defined
// a limit or seen anybody. It is news to nobody.
func (n *Node) read(f *file) {
	now := n.now()
	was := now - max(n.cluster()-f.wall, 0) // the moment of writing
	n.w.tracef("%v reads the file of %v, written %d ms ago, %d ms by its clocks", n, f.by, (n.w.now-f.began)/Millisecond, (now-was)/Millisecond)
	if n.w.opts.Mutant.File != nil {
		n.w.opts.Mutant.File(f)
	}
	n.reads(f, was)
	restorer := n.engine.NewRestorer(now, was)
	for i := range f.parts {
		p := &f.parts[i]
		limits := n.learn(f, p)
		n.engine.Know(now, f.wall, p.Part)
		for _, o := range p.Overrides {
			n.engine.RecallOverride(restorer.At(), *o, o.Text())
		}
		if err := restorer.Basis(p.basis, f.wall-was); err != nil {
			n.w.failf("%v cannot read its file: %v", n, err)
		}
		for j := range p.rows {
			if l := limits[p.rows[j].limit]; l != nil {
				n.table.Restore(l, restorer.At(), p.rows[j].at(l, was-f.moment))
			}
		}
		for _, r := range p.holds {
			n.recall(restorer, r, was-f.moment)
		}
	}
	for _, r := range f.bans {
		n.recall(restorer, r, was-f.moment)
	}
	restorer.Finish()
	n.expires()
}

// learn has the table know the limits of a part, as they were when it was written.
func (n *Node) learn(f *file, p *filePart) map[uint64]*table.Limit {
	limits := make(map[uint64]*table.Limit)
	for i, l := range f.by.limits {
		if l != nil {
			learned, err := n.table.Learn(l.ID(), p.defs[i].def())
			if err != nil {
				panic(err)
			}
			limits[l.ID()] = learned
			n.engine.Remember(gossip.Definition{ID: l.ID(), Name: p.defs[i].Name, Text: p.defs[i].text()})
		}
	}
	return limits
}

// at is a row with its times moved by so much.
func (r *fileRow) at(l *table.Limit, by int64) *table.Saved {
	s := r.Saved
	if l.Def().Kind == table.Bucket {
		s.At += by
	}
	s.Log = nil
	for _, e := range r.Log {
		s.Log = append(s.Log, window.Event{At: e.At + by, N: e.N})
	}
	return &s
}

// recall takes over a hold or a ban.
func (n *Node) recall(restorer *replica.Restorer, r fileRecord, by int64) {
	if r.Until += by; r.Per == 0 {
		r.Start += by
	}
	if err := restorer.Recall(r.Record, r.charged, r.life+by); err != nil {
		n.w.failf("%v cannot recall %+v: %v", n, r.Record, err)
	}
	n.recalled(r)
}
