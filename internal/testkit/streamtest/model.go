package streamtest

import (
	"time"

	"github.com/stint-go/stint"
)

// An entry is usage that was counted at one time.
type entry struct {
	at       time.Time
	events   float64
	refilled float64 // of events, by a bucket
	own      bool    // the stream has spent it, and knows that
}

// A key is a naive model of one key: a list of its usage since the last reset, oldest first.
type key struct {
	limit   stint.Limit
	now     time.Time
	entries []*entry
}

func (k *key) isBucket() bool { return k.limit.Algorithm == stint.TokenBucket }

func (k *key) refill(d time.Duration) float64 {
	return float64(k.limit.Events) * float64(d) / float64(k.limit.Per)
}

func (k *key) add(events int64, own bool) *entry {
	e := &entry{at: k.now, events: float64(events), own: own}
	k.entries = append(k.entries, e)
	return e
}

// advance moves the time forward. A bucket refills its oldest usage first.
func (k *key) advance(to time.Time) {
	refill := k.refill(to.Sub(k.now))
	k.now = to
	for _, e := range k.entries {
		part := min(refill, max(e.events-e.refilled, 0))
		e.refilled += part
		refill -= part
	}
}

func (k *key) used() (used float64) {
	start := k.now.Truncate(k.limit.Per)
	for _, e := range k.entries {
		switch {
		case k.isBucket():
			used += max(e.events-e.refilled, 0)
		case !e.at.Before(start):
			used += e.events
		case k.limit.Algorithm == stint.SlidingWindow && !e.at.Before(start.Add(-k.limit.Per)):
			used += e.events * (1 - float64(k.now.Sub(start))/float64(k.limit.Per))
		}
	}
	return used
}

// refundable returns the stream's own usage that a bucket has not refilled, or that is in the current window.
func (k *key) refundable() (events float64) {
	for _, e := range k.entries {
		if e.own && k.isBucket() {
			events += max(e.events-e.refilled, 0)
		} else if e.own && !e.at.Before(k.now.Truncate(k.limit.Per)) {
			events += e.events
		}
	}
	return events
}

// A model applies the rules of package cost to a key.
type model struct {
	key
	estimate, spent int64
	hold            *entry // nil if nothing is held
	unconfirmed     *int64 // the hold's cost, once its settlement has been sent
}

func (m *model) checkpoint(total int64, fault Fault) {
	if m.hold != nil {
		if m.unconfirmed == nil && total <= m.estimate && m.now.Sub(m.hold.at) < 570*time.Second {
			return
		}
		covered := min(total, m.estimate)
		if m.limit.Per <= 570*time.Second { // a short limit gets no new hold
			covered = m.estimate
		}
		if m.settle(covered, fault); fault != NoFault {
			return
		}
		if max(total, m.spent) < m.estimate {
			m.hold = m.add(m.estimate-m.spent, false)
			return
		}
	}
	if total > m.spent && fault != LoseRequest {
		m.add(total-m.spent, fault == NoFault)
	}
	m.spent = max(m.spent, total)
}

// settle makes the hold pay for what is unpaid of total, which is at most the estimate.
func (m *model) settle(total int64, fault Fault) {
	if m.unconfirmed == nil {
		m.unconfirmed = new(max(total-m.spent, 0))
		m.spent += *m.unconfirmed
	}
	if fault != LoseRequest {
		m.hold.events = float64(*m.unconfirmed)
	}
	if fault == NoFault {
		m.hold.own = true
		m.hold = nil
		m.unconfirmed = nil
	}
}

// finish returns the key's usage after the stream has ended at cost.
func (m *model) finish(cost int64) float64 {
	if m.hold != nil {
		m.settle(min(cost, m.estimate), NoFault)
	}
	return m.used() + max(float64(cost-m.spent), -m.refundable())
}
