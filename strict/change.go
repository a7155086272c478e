package strict

import (
	"slices"
	"time"

	"github.com/stint-go/stint"
)

// maxHistory is the number of definitions kept per limit. A key that stays idle through more
// changes skips the oldest ones.
const maxHistory = 32

// A definition is a limit and the local time at which it became active.
type definition struct {
	plan  *plan
	since time.Time
}

// A history lists a limit's definitions, oldest first. It is immutable and never empty.
type history []definition

func (h history) active() definition { return h[len(h)-1] }

// ObserveLimit records that l is now the active definition of its name. A [stint.Node] calls it
// for every strict limit. The Store then converts each key as of this moment rather than when
// the key is next used, keeps usage across a change of algorithm, and settles earlier holds
// under l. It does not call Redis, and ignores invalid, unlimited and blocked limits.
func (s *Store) ObserveLimit(l stint.Limit) {
	p, err := s.plan(l)
	if err != nil || p.kind == 0 {
		return
	}
	s.observing.Lock()
	defer s.observing.Unlock()
	h := s.history(p)
	if h == nil || h.active().plan.limit != p.limit {
		s.histories.Store(p.name, slices.Concat(h[max(len(h)+1-maxHistory, 0):], history{{p, s.now()}}))
	}
}

// history returns the observed definitions of p's name, or nil.
func (s *Store) history(p *plan) history {
	v, _ := s.histories.Load(p.name)
	h, _ := v.(history)
	return h
}

// dateChange tells a request how long ago its limit changed, if it did. Only ages are sent,
// because the local clock may differ from Redis's.
func (s *Store) dateChange(a *ask) {
	a.history, a.past = nil, nil
	if h := s.history(a.plan); len(h) > 1 && h.active().plan.limit == a.plan.limit {
		a.history, a.changeAge = h, max(s.now().Sub(h.active().since).Microseconds(), 0)
		if a.aside || a.owed != nil || a.verb == verbHold || a.verb == verbSettle {
			a.past = h.encodePast(s.offset.Load())
		}
	}
	if a.plan.kind == kindBucket && a.past == nil && a.overrideAge > 0 {
		// A bucket's record describes its own rate, so the previous plan is not needed.
		a.history = history{{plan: a.plan}, {plan: a.plan}}
		a.changeAge = a.overrideAge.Microseconds()
	}
}

// encodePast encodes the replaced definitions, oldest first, for regained in lua/aside.lua.
// offset is Redis's clock minus the local one, in µs.
func (h history) encodePast(offset int64) []byte {
	b := []byte{byte(len(h) - 1)}
	for i, next := range h[1:] {
		var align, back int64
		p := h[i].plan
		switch {
		case p.kind == kindBucket:
		case p.kind == kindLog:
			back = p.per - 1
		case p.calendar:
			end := next.since.UnixMicro() + offset
			back = end - p.window.Frame(end*1000).From/1000
		case p.kind == kindSliding && next.plan.kind != kindLog && next.plan.per == p.per:
			align, back = p.per, p.per
		default:
			align = p.per
		}
		age := max(h.active().since.Sub(next.since).Microseconds(), 0)
		b = doubles(b, uint64(age), p.rate.num, p.rate.base, uint64(align), uint64(back))
	}
	return b
}

// replay applies the changes made since r was written, each at its own time. The last was made
// at changed. Times are µs on Redis's clock.
func (h history) replay(r record, written, changed int64) record {
	for i := 1; i < len(h); i++ {
		if at := changed - h.active().since.Sub(h[i].since).Microseconds(); at >= written {
			r = r.convert(h[i-1].plan, h[i].plan, at)
		}
	}
	return r
}

// Reasons for which a script interrupts a call; see lua/main.lua.
const (
	interrupted     = "\xff" // starts the reply; no request's part is this long
	needsAside      = 0      // a hold may have expired, and the "aside" hash is not declared
	needsConversion = 1      // the record is older than the limit's last change
)

// resume prepares the retry of an interrupted call. The script changed nothing.
func resume(asks []ask, text string) error {
	for in := (&reader{text: text}); in.text != ""; {
		i, need := in.whole(), in.whole()
		if in.short || i < 0 || i >= int64(len(asks)) {
			return errReply
		}
		a := &asks[i]
		if need == needsAside {
			a.aside = true
			continue
		}
		k, written, changed, size := kind(in.whole()), in.whole(), in.whole(), in.whole()
		if need != needsConversion || in.short || size < 0 || size > int64(len(in.text)) {
			return errReply
		}
		a.stored, in.text = in.text[:size], in.text[size:]
		r, ok := decodeRecord(k, a.stored)
		if !ok {
			return errReply
		}
		r = a.history.replay(r, written, changed)
		a.converted = r.encode(changed)
	}
	return nil
}
