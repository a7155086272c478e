package persist

import (
	"cmp"
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/persist/statefile"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/validate"
	"github.com/stint-go/stint/window"
)

// provenanceKind marks the registers whose labels, joined, are the provenance of the next part.
const provenanceKind = 17

// basisKind marks the registers whose labels, joined, are the current part's [replica.Basis]. One with
// an empty label ends it.
const basisKind = 18

// Save writes the file in parts. Takes continue: a shard is locked only while some of its
// entries are copied. Replication pauses while each part is copied, so that the part
// matches its version vector. Save must not be called while Run is active.
func (s *Saver) Save() error {
	now := s.cfg.Now()
	var snap snapshot
	header := statefile.Header{Seed: s.cfg.Seed, Wall: s.cfg.Table.Wall(now)}
	return statefile.Write(s.cfg.Path, header, func(w *statefile.Writer) error {
		for from := 0; from < gossip.Chunks && w.Err() == nil; {
			from = s.writePart(w, &snap, from, now, header.Wall-now)
		}
		snap.reset()
		s.cfg.EngineMu.Lock()
		bans := s.cfg.Engine.SavedBans()
		for i := range bans {
			snap.addBanLimit(s.cfg.Table.Lookup(bans[i].Limit))
		}
		texts := s.describeLocked(snap.limits)
		s.cfg.EngineMu.Unlock()
		for _, l := range texts {
			w.Limit(l)
		}
		for i := range bans {
			r := registerOf(&bans[i], bans[i].Life(), now)
			w.Register(&r)
		}
		return w.Err()
	})
}

// writePart writes the hash ranges starting at from and returns the first one it left out.
// Times are relative to savedAt, and wall is the offset of cluster time then.
func (s *Saver) writePart(w *statefile.Writer, snap *snapshot, from int, savedAt, wall int64) (next int) {
	snap.reset()
	s.cfg.EngineMu.Lock()
	p := s.cfg.Engine.Save(s.cfg.Now(), from, snap.add)
	lives := make([]int64, len(p.Holds))
	for i := range p.Holds {
		lives[i] = s.cfg.Engine.Life(&p.Holds[i].Record)
	}
	for _, id := range p.Basis.Limits() {
		snap.addLimit(s.cfg.Table.Lookup(id))
	}
	// A FailLocal count has copies of overrides but no records, so its rows would be misread.
	snap.rows = slices.DeleteFunc(snap.rows, func(r snapshotRow) bool {
		return r.Def != nil && s.cfg.Engine.Override(r.limit, r.Hash) == nil
	})
	texts := s.describeLocked(snap.limits)
	s.cfg.EngineMu.Unlock()
	s.cfg.Wake()

	for piece := range slices.Chunk(p.Provenance, validate.MaxText) {
		w.Register(&statefile.Register{Kind: provenanceKind, Label: string(piece)})
	}
	part := partOf(&p)
	w.Part(&part)
	for _, l := range texts {
		w.Limit(l)
	}
	for _, o := range p.Overrides {
		r := overrideRegister(o)
		w.Register(&r)
	}
	for piece := range slices.Chunk(p.Basis.Encode(wall), validate.MaxText) {
		w.Register(&statefile.Register{Kind: basisKind, Label: string(piece)})
	}
	w.Register(&statefile.Register{Kind: basisKind})
	for i := range snap.rows {
		row := rowOf(snap.rows[i].limit, &snap.rows[i].Saved, savedAt)
		w.Row(&row)
	}
	for i := range p.Holds {
		r := registerOf(&p.Holds[i].Record, lives[i], savedAt)
		r.Charged = p.Holds[i].Charged
		w.Register(&r)
	}
	return p.To
}

// describeLocked returns the definition of each limit: this node's, else a peer's, else
// the one loaded from the file. A limit with none of these has no name or text.
func (s *Saver) describeLocked(limits []*table.Limit) []statefile.Limit {
	described := make([]statefile.Limit, len(limits))
	for i, l := range limits {
		if name, text, ok := s.cfg.Describe(l); ok {
			described[i] = statefile.Limit{Name: name, Text: text}
		} else if d, ok := s.cfg.Engine.Definition(l.ID()); ok {
			described[i] = statefile.Limit(d)
		} else {
			described[i] = s.loaded[l]
		}
		described[i].ID = l.ID()
	}
	return described
}

// snapshot is a reusable copy of one part of the table.
type snapshot struct {
	rows   []snapshotRow
	events []window.Event
	limits []*table.Limit // of the rows, holds and bans, each once
	seen   map[*table.Limit]struct{}
}

type snapshotRow struct {
	limit *table.Limit
	table.Saved
}

func (snap *snapshot) reset() {
	snap.rows, snap.events, snap.limits = snap.rows[:0], snap.events[:0], snap.limits[:0]
	snap.seen = make(map[*table.Limit]struct{})
}

func (snap *snapshot) add(l *table.Limit, s *table.Saved) {
	if n := len(snap.rows); n == 0 || snap.rows[n-1].limit != l {
		snap.addLimit(l)
	}
	from := len(snap.events)
	snap.events = append(snap.events, s.Log...)
	row := snapshotRow{l, *s}
	row.Log = snap.events[from:len(snap.events):len(snap.events)]
	snap.rows = append(snap.rows, row)
}

// addLimit includes l's definition, which tells the reader whether l is replicated.
func (snap *snapshot) addLimit(l *table.Limit) {
	if _, ok := snap.seen[l]; !ok && l != nil {
		snap.seen[l] = struct{}{}
		snap.limits = append(snap.limits, l)
	}
}

// addBanLimit includes the limit of a ban, unless it is unlimited or blocked. Older versions
// drop the bans of such a limit, but keep those of an undefined one.
func (snap *snapshot) addBanLimit(l *table.Limit) {
	if l != nil && l.Def().Kind != table.Unlimited && l.Def().Kind != table.Blocked {
		snap.addLimit(l)
	}
}

// partOf converts a part to the file format. If the version vector is too long, it drops
// the origins that have been silent longest.
func partOf(p *replica.Part) statefile.Part {
	part := statefile.Part{From: uint8(p.From), To: uint8(p.To)}
	for _, known := range p.Vector {
		part.Vector = append(part.Vector, statefile.Number(known))
	}
	if len(part.Vector) > statefile.MaxVector {
		slices.SortFunc(part.Vector, func(a, b statefile.Number) int { return cmp.Compare(a.Silent, b.Silent) })
		part.Vector = part.Vector[:statefile.MaxVector]
	}
	return part
}

func rowOf(l *table.Limit, s *table.Saved, now int64) statefile.Row {
	row := statefile.Row{Limit: l.ID(), Hash: s.Hash, At: s.At, Rem: s.Rem, Counts: s.Counts}
	if kind := cmp.Or(s.Def, l.Def()).Kind; kind == table.Bucket || kind == table.Unknown && s.Rem == 0 {
		row.At -= now
	}
	for _, e := range s.Log {
		row.Log = append(row.Log, statefile.Event{At: e.At - now, N: e.N})
	}
	return row
}

// overrideRegister stores an override as a closed register with no events, which older versions
// ignore. Start is its end in cluster time, and Label is its key, of ID bytes, followed by its rate.
func overrideRegister(o *gossip.Override) statefile.Register {
	return statefile.Register{
		Kind: uint8(gossip.RecordOverride), Limit: o.Limit, Hash: o.Hash, Version: o.Version, Writer: o.Writer,
		Start: o.Until, ID: uint64(len(o.Key)), Label: o.Key + o.Text(),
	}
}

func registerOf(r *gossip.Record, life, now int64) statefile.Register {
	reg := statefile.Register{
		Kind: uint8(r.Kind), Limit: r.Limit, Hash: r.Hash, Maker: r.Maker, ID: r.ID, Version: r.Version, Writer: r.Writer,
		Open: r.Open, N: r.N, Start: r.Start, Per: r.Per, Until: r.Until - now, Label: r.Label, Life: life - now,
	}
	if r.Per == 0 {
		reg.Start -= now
	}
	return reg
}
