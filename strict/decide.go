package strict

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/saturate"
)

// Decide implements [stint.Store]. Of several asks under one limit and for one key the
// events add up, and such asks may only take and peek.
func (s *Store) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	f, refused := frames.Get().(*frame), false
	for i := range asks {
		p, err := s.plan(asks[i].Limit)
		if err == nil {
			err = fits(&asks[i])
		}
		if err != nil {
			return failed(err, false)
		}
		at := place{plan: p, group: -1, q: question{n: asks[i].N, sum: asks[i].N, verb: verb(asks[i].Verb)}}
		if p.kind == 0 {
			refused = refused || !p.unlimited() && asks[i].Verb != stint.StorePeek
		} else if err = s.arrange(f, &asks[i], &at); err != nil {
			return failed(err, false)
		}
		f.places = append(f.places, at)
	}
	if err := s.ask(ctx, f.groups, refused); err != nil {
		return err
	}
	for i := range f.places {
		at := &f.places[i]
		if at.group < 0 {
			into[i] = at.plan.flat()
			continue
		}
		g := &f.groups[at.group]
		at.q.total = g.asks[at.ask].n
		into[i] = at.plan.answer(&g.replies[at.ask], at.q, g.charged && at.q.verb != verbPeek)
	}
	f.free()
	return nil
}

// fits says what an ask may not be.
func fits(a *stint.StoreAsk) error {
	switch {
	case a.N < 0:
		return fmt.Errorf("event count is %d: use 0 or more", a.N)
	case a.Verb > stint.StoreHold:
		return fmt.Errorf("unknown store operation %d", a.Verb)
	case a.Verb == stint.StoreHold && a.TTL <= 0:
		return fmt.Errorf("hold TTL is %v: use a positive duration", a.TTL)
	}
	return nil
}

var errTogether = errors.New("cannot combine a hold, reservation or different limit definition with another take of the same key and limit: use separate calls")

// arrange finds an ask's place.
func (s *Store) arrange(f *frame, a *stint.StoreAsk, at *place) error {
	at.group = f.group(a.Key)
	g := &f.groups[at.group]
	for i := range g.asks {
		if same := &g.asks[i]; same.plan.limit.Name == at.plan.limit.Name {
			at.ask = i
			return same.join(a, at)
		}
	}
	at.ask = len(g.asks)
	g.asks = append(g.asks, ask{
		plan: at.plan, key: s.key(at.plan, a.Key), verb: verb(a.Verb), n: a.N,
		hold: a.Hold, ttl: a.TTL, seen: max(a.Seen, 0),
	})
	if a.Owed > 0 {
		g.asks[at.ask].owed = a
	}
	return nil
}

// join adds another ask of the same limit and key. What it owes is pushed if the first
// owes nothing.
func (a *ask) join(other *stint.StoreAsk, at *place) error {
	if a.verb > verbPeek || verb(other.Verb) > verbPeek || a.plan.limit != at.plan.limit {
		return errTogether
	}
	if other.Owed > 0 && a.owed == nil {
		a.owed = other
	}
	a.seen = max(a.seen, other.Seen)
	switch {
	case verb(other.Verb) == verbPeek:
	case a.verb == verbPeek:
		a.verb, a.n = verbTake, other.N
	default:
		a.n = saturate.Add(a.n, other.N)
		at.q.sum = a.n
	}
	return nil
}

// ask asks group after group. Once one is refused, the others are only asked what they
// would have said, and what was charged before is given back.
func (s *Store) ask(ctx context.Context, groups []group, refused bool) (err error) {
	done := 0
	for done < len(groups) {
		g := &groups[done]
		if refused {
			g.peek()
		}
		if err = s.call(ctx, g); err != nil {
			break
		}
		done++
		if g.charged = !refused && g.passed(); !g.charged {
			refused = true
			continue
		}
		if err = s.point(ctx, g); err != nil {
			break
		}
	}
	if !refused && err == nil {
		return nil
	}
	for i := range groups[:done] {
		g := &groups[i]
		if !g.charged {
			continue
		}
		g.charged = false
		if back := s.giveBack(ctx, g); back != nil {
			return failed(fmt.Errorf("refunding a partial take: %w", errors.Join(back, err)), true)
		}
	}
	return err
}

func (g *group) peek() {
	for i := range g.asks {
		g.asks[i].verb = verbPeek
	}
}

// passed reports whether no ask of the group was refused.
func (g *group) passed() bool {
	for i := range g.asks {
		if r := &g.replies[i]; g.asks[i].verb != verbPeek && (r.status != statusPassed || r.banned > 0) {
			return false
		}
	}
	return true
}

// courtesy bounds how long giving back may take after the caller's time is over.
const courtesy = time.Second

// giveBack gives back exactly what a group has taken.
func (s *Store) giveBack(ctx context.Context, g *group) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), courtesy)
	defer cancel()
	back := group{asks: make([]ask, 0, len(g.asks))}
	for i := range g.asks {
		a := g.asks[i]
		switch a.verb {
		case verbPeek:
			continue
		case verbHold:
			a.verb, a.n = verbSettle, 0
		default:
			mark := a.plan.answer(&g.replies[i], question{n: a.n, sum: a.n, total: a.n}, true).Mark
			a.verb, a.mark = verbGive, mark
		}
		a.owed, a.seen, a.swap = nil, 0, nil
		back.asks = append(back.asks, a)
	}
	if len(back.asks) == 0 {
		return nil
	}
	return s.call(ctx, &back)
}
