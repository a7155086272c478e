package strict

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/window"
)

// status is what a script says of an ask.
type status byte

const (
	statusRefused status = iota
	statusPassed         // it fits; unless another of the call was refused, it was done
	statusMoved          // now is not in the window that was said to be current
	statusChanged        // the bucket was counted with another T
	statusNoHold
	statusBanned status = 16 // added to another
)

// reply is what a script said of an ask: the state of the key as it was found, with what
// is owed and held already settled.
type reply struct {
	status status
	banned int64 // µs still

	now       int64 // µs, of Redis's clock; not of buckets
	used      span  // of buckets
	cur, prev int64 // of windows and logs
	lasts     int64 // µs, of logs: until all of it is over
	wait      int64 // µs, of logs: until the ask would pass; -1: never

	given int64 // by verbGive, not of buckets
	swap  swap  // of statusChanged: all but the new
}

var errReply = errors.New("truncated script reply: check whether another version of Stint uses the same prefix")

// reader takes an answer apart. What is missing reads as 0 and makes it short.
type reader struct {
	text  string
	short bool
}

func (r *reader) word() uint64 {
	if len(r.text) < 8 {
		r.text, r.short = "", true
		return 0
	}
	v := binary.LittleEndian.Uint64([]byte(r.text[:8]))
	r.text = r.text[8:]
	return v
}

func (r *reader) count() int64 { return int64(r.word()) }

func (r *reader) whole() int64 { return int64(math.Float64frombits(r.word())) }

// decode reads one ask's part of an answer, and returns the rest of it. An ask that was
// not looked at, because of another, has an empty part, and is not done.
func (a *ask) decode(text string) (r reply, looked bool, rest string, err error) {
	if text == "" || len(text) <= int(text[0]) {
		return r, false, "", errReply
	}
	size := int(text[0])
	text, rest = text[1:1+size], text[1+size:]
	if size == 0 {
		return r, false, rest, nil
	}
	in := &reader{text: text[1:]}
	r.status = status(text[0]) &^ statusBanned
	switch r.status {
	case statusMoved:
		r.now = in.whole()
	case statusChanged:
		r.now = in.whole()
		w := &r.swap
		w.at, w.was, w.f, w.w, w.tf, w.base = uint64(in.whole()), uint64(in.whole()), uint64(in.whole()), uint64(in.whole()), uint64(in.whole()), uint64(in.whole())
	default:
		a.state(&r, in)
		if a.verb == verbGive {
			r.given = in.count()
		}
		if status(text[0])&statusBanned != 0 {
			r.banned = in.whole()
		}
	}
	if in.short {
		return r, false, "", errReply
	}
	return r, true, rest, nil
}

func (a *ask) state(r *reply, in *reader) {
	p := a.plan
	if p.kind == kindBucket {
		r.used.w = uint64(in.whole())
		if p.rate.base > 1 {
			r.used.f = uint64(in.whole())
		}
		return
	}
	r.now = in.whole()
	r.cur = in.count()
	switch p.kind {
	case kindSliding:
		r.prev = in.count()
	case kindLog:
		r.lasts, r.wait = in.whole(), in.whole()
	}
}

// question is one of the takes that an ask stands for.
type question struct {
	n, sum int64 // its events, and with those before it under the same limit
	total  int64 // that was asked for
	verb   verb
}

// fits is what the script said, if it says something about this question, and else what
// the arithmetic here says.
func (q question) fits(passed, here bool) bool {
	switch {
	case passed && q.sum <= q.total:
		return true
	case !passed && q.sum >= q.total:
		return false
	}
	return here
}

// answer is what a question is told: charged says that all of the call was done.
func (p *plan) answer(r *reply, q question, charged bool) stint.StoreAnswer {
	var a stint.StoreAnswer
	switch p.kind {
	case kindBucket:
		a = p.answerBucket(r, q, charged)
	case kindLog:
		a = p.answerLog(r, q, charged)
	default:
		a = p.answerWindow(r, q, charged)
	}
	if a.OK {
		a.RetryAfter = 0
	} else if a.Delay = 0; r.banned == 0 {
		a.RetryAfter = max(a.RetryAfter, time.Microsecond)
	}
	if r.banned > 0 {
		left := time.Duration(r.banned) * time.Microsecond
		a.OK, a.Remaining, a.Delay = false, 0, 0
		a.RetryAfter, a.ResetAfter = max(a.RetryAfter, left), max(a.ResetAfter, left)
	}
	return a
}

func (p *plan) answerBucket(r *reply, q question, charged bool) (a stint.StoreAnswer) {
	l, before := &p.bucket, p.rate.state(r.used)
	after, fits := l.Take(before, 0, q.sum)
	a.Mark = 1
	if a.OK = q.fits(r.status == statusPassed, fits); !a.OK {
		a.Remaining, a.ResetAfter = l.Remaining(before, 0), wait(l.ResetAfter(before, 0))
		a.RetryAfter = wait(l.RetryAfter(before, 0, q.sum))
		return a
	}
	if !fits { // ahead of time, or by a rate that had to be rounded
		if q.verb == verbReserve {
			var ahead int64
			after, ahead, _ = l.Borrow(before, 0, q.sum)
			a.Delay = wait(ahead)
		} else {
			after = bucket.State{At: before.At + l.Interval(q.sum)}
		}
	}
	if p.queue { // when all before it have gone
		a.Delay = wait(max(l.ResetAfter(after, 0)-l.Interval(q.n), 0))
	}
	if !charged {
		after = before
	}
	a.Remaining, a.ResetAfter = l.Remaining(after, 0), wait(l.ResetAfter(after, 0))
	return a
}

// wait is a duration of so many nanoseconds, in whole microseconds.
func wait(ns int64) time.Duration { return time.Duration(up(ns)) }

func (p *plan) answerWindow(r *reply, q question, charged bool) (a stint.StoreAnswer) {
	l, wall := &p.window, r.now*1000
	f := l.Frame(wall)
	s := windowState(f.From, r)
	a.Mark = f.From / 1000
	retry := l.RetryAfter(s, f, wall, q.sum)
	a.OK = q.fits(r.status == statusPassed, retry == 0)
	if a.OK && charged {
		l.Take(&s, f, wall, q.sum)
	}
	a.Remaining, a.ResetAfter = l.Remaining(s, f, wall), wait(l.ResetAfter(s, f, wall))
	a.RetryAfter = wait(retry)
	return a
}

func (p *plan) answerLog(r *reply, q question, charged bool) (a stint.StoreAnswer) {
	room := p.limit.Events - r.cur
	a.Mark, a.Remaining, a.ResetAfter = r.now, max(room, 0), time.Duration(r.lasts)*time.Microsecond
	a.OK = q.fits(r.status == statusPassed, q.sum <= room)
	switch {
	case !a.OK && q.sum > p.limit.Events:
		a.RetryAfter = stint.Never
	case !a.OK && q.sum > q.total: // the script was not asked for so many
		a.RetryAfter = a.ResetAfter
	case !a.OK && r.wait < 0: // it was for more than can ever be
		a.RetryAfter = a.ResetAfter
	case !a.OK:
		a.RetryAfter = time.Duration(r.wait) * time.Microsecond
	case charged:
		a.Remaining = max(room-q.sum, 0)
		if q.sum > 0 {
			a.ResetAfter = time.Duration(p.per) * time.Microsecond
		}
	}
	return a
}

// flat answers what needs no asking.
func (p *plan) flat() stint.StoreAnswer {
	if p.unlimited() {
		return stint.StoreAnswer{OK: true, Remaining: math.MaxInt64}
	}
	return stint.StoreAnswer{RetryAfter: stint.Never}
}

// windowState is the counts that a script found, as package window has them.
func windowState(from int64, r *reply) window.State {
	return window.State{From: from, Counts: [3]int64{r.cur, r.prev}}
}
