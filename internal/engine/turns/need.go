package turns

import (
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/table"
)

const (
	// Never is the wait for events that a limit can never allow.
	Never = time.Duration(bucket.Never)
	// Lead is how early a waiter borrows its events from a bucket: it takes them before they have refilled, and
	// uses them once they have. A timer that fires late then wastes no refill, however small the burst is.
	Lead = 20 * time.Millisecond
	// Recheck is how often the first waiter of a queue renews its node's claim, and looks for a refund,
	// a changed limit or a lifted ban.
	Recheck = time.Second
)

// A Need is the events that a waiter needs of one key.
type Need struct {
	N   int64
	Def *table.Def // of the key, which may have an override
	// BooksAhead lets the waiter take a distant place in a leaky bucket. Otherwise it waits until the bucket is empty.
	BooksAhead bool
}

// A Peek is what a key has said about a [Need], in a peek or a denial.
type Peek struct {
	OK         bool
	Remaining  int64
	RetryAfter time.Duration
	ResetAfter time.Duration // for a leaky bucket, also the Delay that a take would get
	NoLoan     bool          // the key is banned, or a failure policy has decided
}

// Leaky reports whether the key has a leaky bucket.
func (n Need) Leaky() bool { return n.Def.Queue }

// Interval returns the time in which the events refill, or 0 if the key has no bucket.
func (n Need) Interval() time.Duration {
	if n.Def.Kind == table.Bucket {
		return time.Duration(n.Def.Bucket.Interval(n.N))
	}
	return 0
}

// Lead returns how long before their use the events may be taken. [Never] means any time.
func (n Need) Lead() time.Duration {
	switch {
	case n.Leaky() && n.BooksAhead:
		return Never
	case n.Interval() > 0:
		return Lead
	}
	return 0
}

// CanBorrow reports whether p comes from a bucket that can lend the events.
func (n Need) CanBorrow(p Peek) bool { return !p.NoLoan && n.Interval() > 0 }

// Delay returns how long it is until the events can be used, and how long to pause before taking them.
// The pause is 0 if they can be taken or borrowed now.
func (n Need) Delay(p Peek) (wait, pause time.Duration) {
	wait, pause = p.RetryAfter, p.RetryAfter
	if n.Leaky() {
		wait = max(wait, p.ResetAfter)
	}
	if n.Lead() != Never { // a waiter that books ahead pauses only until the leaky bucket has a place, not until it is empty
		pause = wait
	}
	switch {
	case !n.CanBorrow(p):
		return wait, pause
	case pause <= Lead:
		return wait, 0
	}
	return wait, pause - Lead/2 // wake in the middle of the time in which the events can be borrowed
}
