package stint

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/table"
	"github.com/stint-go/stint/window"
)

// limits is what a node knows of its own limits.
type limits struct {
	node *Node

	mu      sync.RWMutex
	byValue map[Limit]*Limiter  // values seen, so that the second call is quick
	older   map[Limit]*Limiter  // those seen before there were too many: takes under way may still come with one
	byName  map[string]*counted // what is in force
}

// counted is one name and the limit in force under it.
type counted struct {
	name    string
	number  uint32 // 1 for the first name, and so on
	table   *table.Limit
	current atomic.Pointer[Limit]

	left [len(leftBounds)]atomic.Int64 // admitted takes by what they left, by leftBounds

	// Of a limit in mode Strict only.
	alone  atomic.Pointer[table.Limit] // what this node counts by for itself, for FailLocal
	owed   ledger                      // what the store has to be told
	asked  [2]tally                    // events the store has refused, and admitted
	fell   [len(failureWords)][2]tally // the same, decided in its place
	banned tally                       // events refused because this node knows of a ban
	known  bool                        // to the pusher; guarded by strict.mu
}

func (s *limits) init(n *Node) {
	s.node, s.byValue, s.byName = n, make(map[Limit]*Limiter), make(map[string]*counted)
}

// called is what a limit goes by: its name, or its text if it has none.
func (l Limit) called() string { return cmp.Or(l.Name, l.String()) }

// limiter is the Limiter for a value of Limit. A value that was not seen before
// defines its name anew.
func (s *limits) limiter(l Limit) *Limiter {
	s.mu.RLock()
	lim := s.byValue[l]
	if lim == nil {
		lim = s.older[l]
	}
	s.mu.RUnlock()
	if lim != nil {
		return lim
	}
	c, err := s.define(l)
	if err != nil {
		return &Limiter{node: s.node, err: err, asked: l}
	}
	return s.remember(l, c)
}

// remember makes a value one that was seen.
func (s *limits) remember(l Limit, c *counted) *Limiter {
	lim := &Limiter{node: s.node, counted: c}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byValue[l] == nil && len(s.byValue) >= 2*s.node.cfg.MaxLimits {
		s.older, s.byValue = s.byValue, make(map[Limit]*Limiter)
	}
	s.byValue[l] = lim
	return lim
}

// define puts a limit in force under its name and tells the peers.
func (s *limits) define(l Limit) (*counted, error) {
	c, err := s.put(l)
	if err != nil {
		return nil, err
	}
	s.node.announce(c)
	return c, nil
}

// check returns a limit with its defaults, if this node can count by it.
func (s *limits) check(l Limit) (Limit, error) {
	if err := l.Validate(); err != nil {
		return l, err
	}
	l = l.withDefaults()
	if l.Mode == Strict && s.node.cfg.Strict == nil {
		return l, fmt.Errorf("%s: %w", l.title(), ErrNoStore)
	}
	return l, nil
}

// fit says how many limits can be had together, from the first, and why no more. It changes
// nothing.
func (s *limits) fit(all []Limit) (n int, err error) {
	t, fresh := s.node.table, make(map[uint64]struct{})
	for i, l := range all {
		if l, err = s.check(l); err != nil {
			return i, err
		}
		names := []string{l.called()}
		if l.OnFailure == FailLocal {
			names = append(names, l.called()+aloneSuffix)
		}
		for _, name := range names {
			if id := table.ID(name); t.Lookup(id) == nil {
				fresh[id] = struct{}{}
			}
		}
		if len(fresh) > 0 && len(fresh) > t.Room() {
			return i, fmt.Errorf("limit %q: %w", l.called(), ErrTooManyLimits)
		}
	}
	return len(all), nil
}

// put puts a limit in force under its name.
func (s *limits) put(l Limit) (*counted, error) {
	l, err := s.check(l)
	if err != nil {
		return nil, err
	}
	c, err := s.enter(l, l.called(), definition(l))
	if err != nil {
		return nil, err
	}
	s.remember(l, c) // as Node.Limit returns it: who holds that must not undo the next SetLimit
	return c, nil
}

// enter puts a valid limit, with its defaults, in force under its name.
func (s *limits) enter(l Limit, name string, d table.Def) (*counted, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	handle, err := s.node.table.Define(name, d)
	if err != nil {
		return nil, err
	}
	c := s.byName[name]
	if c == nil {
		c = &counted{name: name, number: uint32(len(s.byName) + 1), table: handle}
		s.byName[name] = c
	}
	if l.OnFailure == FailLocal {
		alone := d
		alone.Shared = false
		handle, err := s.node.table.Define(name+aloneSuffix, alone)
		if err != nil {
			return nil, err
		}
		c.alone.Store(handle)
	}
	c.current.Store(&l)
	if l.Mode == Strict {
		s.node.strict.knows(c)
	}
	return c, nil
}

// aloneSuffix makes of a limit's name another that no limit can have.
const aloneSuffix = " alone"

// announce tells the peers the definitions in force: of two changes at once, the last.
// Once Close has begun, this node's last news is out.
func (n *Node) announce(all ...*counted) {
	if n.cluster == nil {
		return
	}
	n.act(func(now int64) {
		if n.retired {
			return
		}
		news := make([]gossip.Definition, 0, len(all))
		for _, c := range all {
			if l := c.current.Load(); l.Mode != Local {
				news = append(news, gossip.Definition{ID: c.table.ID(), Name: c.name, Text: l.String()})
			}
		}
		n.engine.Define(now, news...)
	})
}

// all is the limits in force, sorted by name.
func (s *limits) all() []*counted {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]*counted, 0, len(s.byName))
	for _, c := range s.byName {
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b *counted) int { return cmp.Compare(a.name, b.name) })
	return all
}

// numbered is the names of all limits by their numbers.
func (s *limits) numbered() map[uint32]string {
	names := make(map[uint32]string)
	for _, c := range s.all() {
		names[c.number] = c.name
	}
	return names
}

func (s *limits) named(name string) *counted {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byName[name]
}

// definition is a valid limit, with its defaults, as the table counts by it.
func definition(l Limit) table.Def {
	d := table.Def{Shared: l.Mode != Local, Strict: l.Mode == Strict}
	switch {
	case l.Algorithm == Unmetered:
		d.Kind = table.Unlimited
	case l.Events == 0:
		d.Kind = table.Blocked
	case l.Calendar != NoCalendar:
		d.Kind, d.Window = table.Window, calendarWindow(l)
	case l.Algorithm == FixedWindow:
		d.Kind, d.Window = table.Window, window.NewFixed(l.Events, int64(l.Per))
	case l.Algorithm == SlidingWindow:
		d.Kind, d.Window = table.Window, window.NewSliding(l.Events, int64(l.Per))
	case l.Algorithm == SlidingLog:
		d.Kind, d.Log = table.Log, window.NewLog(l.Events, int64(l.Per))
	default:
		d.Kind, d.Bucket = table.Bucket, bucket.New(l.Events, int64(l.Per), l.Burst)
		d.Queue = l.Algorithm == LeakyBucket
	}
	return d
}

// calendarWindow is the window of a limit by the calendar; its zone is known, since the
// limit is valid.
func calendarWindow(l Limit) window.Limit {
	place, err := zone(l.Zone)
	if err != nil {
		place = time.UTC
	}
	return window.NewCalendar(l.Events, window.Calendar(l.Calendar), place)
}

// definitionOf is a peer's limit, unknown if this version cannot count by it.
func definitionOf(text string) table.Def {
	l, err := ParseLimit(text)
	if err != nil {
		return table.Def{}
	}
	return definition(l.withDefaults())
}

// SetLimit puts a limit in force under its name, or changes the one that is: from the
// next take on, on this node. What a key has used stays used. It returns
// ErrTooManyLimits past Config.MaxLimits, ErrNoStore, or the faults of l.
func (n *Node) SetLimit(l Limit) error {
	_, err := n.limits.define(l)
	return err
}

// SetLimits is SetLimit for many, of which the peers are told at once: all of them, or none if
// one cannot be had. fit is how many can, from the first, so that all[fit] is the one at fault.
// Those before it are in force only if others took the last room for limits meanwhile, or if it
// has changed too often.
func (n *Node) SetLimits(all []Limit) (fit int, err error) {
	if fit, err := n.limits.fit(all); err != nil {
		return fit, err
	}
	news := make([]*counted, 0, len(all))
	for _, l := range all {
		c, perr := n.limits.put(l)
		if perr != nil {
			err = perr
			break
		}
		news = append(news, c)
	}
	n.announce(news...)
	return len(news), err
}

// Limit is the limit in force under a name, by SetLimit, Limiter or a take.
func (n *Node) Limit(name string) (Limit, bool) {
	if c := n.limits.named(name); c != nil {
		return *c.current.Load(), true
	}
	return Limit{}, false
}

// Limits is every limit in force, sorted by name. One without a name goes by its text.
func (n *Node) Limits() []Limit {
	all := n.limits.all()
	limits := make([]Limit, len(all))
	for i, c := range all {
		limits[i] = *c.current.Load()
	}
	return limits
}
