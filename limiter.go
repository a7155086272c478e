package stint

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/stint-go/stint/internal/table"
)

// A Limiter is one limit of one node, bound once so that a take looks nothing up. It
// follows the limit's name: after SetLimit it decides by the new definition. Safe for
// concurrent use.
type Limiter struct {
	node    *Node
	counted *counted
	err     error // why there is no limit to decide by
	asked   Limit // the limit that could not be had
}

// Limiter binds a limit. A name that is in force with another definition takes this
// one. If the limit cannot be had (it is not valid, not supported, or one too many), the
// Limiter's Err says why, Take returns it, and Allow, which cannot, refuses.
func (n *Node) Limiter(l Limit) *Limiter {
	lim := n.limits.limiter(l)
	if lim.err == nil && *lim.counted.current.Load() != l.withDefaults() {
		if err := n.SetLimit(l); err != nil {
			return &Limiter{node: n, err: err, asked: l}
		}
	}
	if lim.err != nil {
		n.cfg.Logger.Error("limit refused: everything asked of it is refused too", "limit", l.called(), "err", lim.err)
	}
	return lim
}

// Allow takes one event of a key. It is Take for those who have no use for an error.
func (l *Limiter) Allow(key string) (d Decision) {
	l.take(key, 1, &d)
	return d
}

// AllowN takes n events of a key. A negative n is refused; 0 only looks.
func (l *Limiter) AllowN(key string, n int64) (d Decision) {
	l.take(key, n, &d)
	return d
}

// Take takes n events of a key. A refusal is no error. An error means that nothing was
// decided: the limit cannot be had, n is negative, or, in mode Strict only, the context
// ended; modes Local and Shared never wait.
func (l *Limiter) Take(ctx context.Context, key string, n int64) (d Decision, err error) {
	if err := l.fit(n); err != nil {
		return d, err
	}
	if l.counted.table.Def().Strict {
		err = l.takeStrictly(ctx, key, n, &d)
		return d, err
	}
	l.take(key, n, &d)
	return d, nil
}

// Peek says what Allow would, and changes nothing.
func (l *Limiter) Peek(key string) Decision { return l.PeekN(key, 1) }

// PeekN says what AllowN would, and changes nothing.
func (l *Limiter) PeekN(key string, n int64) (d Decision) {
	if l.err != nil || n < 0 {
		l.refuse(&d)
		return d
	}
	handle := l.counted.table
	if handle.Def().Strict {
		q := question{key: key, hash: handle.Hash(key), n: n, verb: StorePeek}
		_, _ = l.strictly(context.Background(), &q, &d)
		return d
	}
	l.decide(&d, 0, l.node.table.Peek(handle, handle.Hash(key), l.node.now(), n))
	return d
}

// Limit is the definition in force.
func (l *Limiter) Limit() Limit {
	if l.err != nil {
		return l.asked
	}
	return *l.counted.current.Load()
}

// Err says why the limit cannot be had, nil if it can.
func (l *Limiter) Err() error { return l.err }

// take is every take. It writes the decision field by field where the caller wants it: one
// made here and copied out costs a sixth of a take, since the processor cannot load in one
// piece what it has just stored in several.
func (l *Limiter) take(key string, n int64, d *Decision) {
	if l.err != nil || n < 0 {
		l.refuse(d)
		return
	}
	c := l.counted
	def := c.table.Def() // here, where it waits for nothing: a lock lies between
	if def.Strict {
		_ = l.takeStrictly(context.Background(), key, n, d)
		return
	}
	hash, now := c.table.Hash(key), l.node.now()
	r := l.node.table.Take(c.table, hash, now, n)
	d.fill(c, def, r)
	if def.Queue && r.OK {
		d.queue(def, n, r)
	}
	if s := &l.node.sampler; s.draws(hash, now, n, r.OK) {
		s.look(c, key, now, n, d)
	}
}

// takeStrictly is every take of a strict limit. Without the context's end it has no error.
//
//go:noinline
func (l *Limiter) takeStrictly(ctx context.Context, key string, n int64, d *Decision) error {
	q := question{key: key, hash: l.counted.table.Hash(key), n: n}
	if n == 0 {
		q.verb = StorePeek
	}
	_, err := l.strictly(ctx, &q, d)
	if err == nil {
		l.notice(q.hash, key, q.at, n, d)
	}
	return err
}

// decide makes the table's result on n events the decision.
func (l *Limiter) decide(d *Decision, n int64, r table.Result) {
	def := l.counted.table.Def()
	d.fill(l.counted, def, r)
	if def.Queue && r.OK {
		d.queue(def, n, r)
	}
}

// fill is small enough to be inlined.
func (d *Decision) fill(c *counted, def *table.Def, r table.Result) {
	d.OK = r.OK
	d.Limit = c.name
	d.Remaining = r.Remaining
	d.RetryAfter = time.Duration(r.RetryAfter)
	d.ResetAfter = time.Duration(r.ResetAfter)
	d.Source = SourceLocal
	if def.Shared {
		d.Source = SourceShared
	}
}

// queue says how long an admitted take of a leaky bucket has to wait: until what was in
// the queue before it has drained.
//
//go:noinline
func (d *Decision) queue(def *table.Def, n int64, r table.Result) {
	d.Delay = time.Duration(max(r.ResetAfter-def.Bucket.Interval(n), 0))
}

// refuse answers where there is nothing to decide by.
func (l *Limiter) refuse(d *Decision) {
	d.Limit = l.asked.called()
	if l.counted != nil {
		d.Limit = l.counted.name
	}
	d.RetryAfter = Never
}

func errNegative(n int64) error {
	return fmt.Errorf("a take of %d events: ask for 1 or more, or 0 to look", n)
}

// Never is the RetryAfter of a take that no wait can help, because it asks for
// more events than the limit can ever hold at once. It is the longest Duration;
// compare with it rather than adding to it.
const Never = time.Duration(math.MaxInt64)

// Decision answers a take. The zero Decision is a refusal.
type Decision struct {
	// OK says whether the events may happen. If not, nothing was charged.
	OK bool
	// Limit is the name of the limit that decided, or its text if it has no
	// name.
	Limit string
	// Remaining is how many events could still be taken at once, as this
	// node sees it: never negative, never above the burst.
	Remaining int64
	// RetryAfter is zero if OK. On a refusal it is how long to wait until the
	// same take passes, if nobody else takes meanwhile: never zero, and Never
	// if waiting cannot help.
	RetryAfter time.Duration
	// ResetAfter is how long it takes until the whole budget is back, if
	// nobody takes meanwhile.
	ResetAfter time.Duration
	// Delay is how long to wait before acting on an admitted take. Only a
	// leaky bucket and a reservation set it.
	Delay time.Duration
	// Source says who decided.
	Source Source
}

// Source says from whose count a Decision was made.
type Source uint8

const (
	// SourceLocal is this node alone.
	SourceLocal Source = iota
	// SourceShared is this node, from its own count and what its peers have
	// told it.
	SourceShared
	// SourceStrict is the strict store, asked for this very take.
	SourceStrict
	// SourceFallback is this node in place of a strict store that did not
	// answer.
	SourceFallback
)

var sourceWords = [...]string{"local", "shared", "strict", "fallback"}

// String returns the word for s that the HTTP answers use: local, shared,
// strict or fallback.
func (s Source) String() string { return wordOf("source", sourceWords[:], s) }

// MarshalText returns the word that String does; it fails on a value without one.
func (s Source) MarshalText() ([]byte, error) { return marshalWord("source", sourceWords[:], s) }

// UnmarshalText accepts the words that String returns.
func (s *Source) UnmarshalText(text []byte) (err error) {
	*s, err = parseWord[Source]("source", sourceWords[:], string(text))
	return err
}
