package stint

import (
	"context"
	"time"
)

// A Store decides on limits in mode [Strict], the same for all nodes that ask it. Package
// strict has one on Redis. It is safe for concurrent use, and every error it returns is a
// [StoreError], from which the node goes on as the limit's OnFailure says.
type Store interface {
	// Decide makes all asks or none: if one is refused, the store has charged nothing. What
	// each was answered goes into into, which is as long as asks; both are the caller's again
	// when it returns without an error. Asks of one key are one
	// step; of several they are made one by one, and given back exactly if a later one is
	// refused or fails. What is owed is charged in any case.
	Decide(ctx context.Context, asks []StoreAsk, into []StoreAnswer) error
	// Return gives n events of a key back, never more than it has used, and says how many;
	// n = math.MaxInt64 is a reset. A mark other than zero, from the answer to a take, names
	// what is given back: of a window only what was taken then.
	Return(ctx context.Context, l Limit, key string, n, mark int64) (given int64, err error)
	// Settle ends a hold of any node: actual events were spent, the rest comes back, and
	// more than was held is charged. It returns ErrNoHold for a hold that is not there.
	Settle(ctx context.Context, id HoldID, actual int64) error
	// Ping says whether the store answers, as far as can be told without a take. A node
	// that has given it up pings several times a second.
	Ping(ctx context.Context) error
	// Ban refuses all takes of a key for so long, from now on; zero lifts a ban.
	Ban(ctx context.Context, l Limit, key string, d time.Duration) error
}

// A StoreAsk is one question to a [Store].
type StoreAsk struct {
	Limit Limit // with its defaults and a Name
	Key   string
	N     int64 // events
	Verb  StoreVerb

	// Hold and TTL name a hold and say when it comes back by itself, for the verb StoreHold.
	Hold HoldID
	TTL  time.Duration

	// Owed is events that the node with this Incarnation has admitted without asking. They
	// are charged first, whether or not the key may have them, and once for a Sequence: the
	// store remembers the highest of an incarnation beside the key and skips what is not
	// above it. OwedAge is how long ago the last of them was taken.
	Owed        int64
	OwedAge     time.Duration
	Incarnation uint64
	Sequence    uint64

	// Seen is how many events the node believes the key has used, those owed included. A
	// store that may have lost its data, and has none of this key, starts it there and skips
	// what is owed. Zero says nothing.
	Seen int64
}

// A StoreVerb says what a [StoreAsk] wants. The zero value takes.
type StoreVerb uint8

// The verbs.
const (
	StoreTake    StoreVerb = iota // charge N if they fit
	StorePeek                     // say what a take would be told, charge nothing of N
	StoreReserve                  // like a take, but of a bucket ahead of time, as long as N fits its burst
	StoreHold                     // like a take, remembered by its name until TTL is over
)

// A StoreAnswer is what a [Store] said to a [StoreAsk]. The first five fields are those of
// a [Decision].
type StoreAnswer struct {
	OK         bool
	Remaining  int64
	RetryAfter time.Duration
	ResetAfter time.Duration
	Delay      time.Duration
	Mark       int64 // of what was taken, for Store.Return
}

// A Cause is why a [Store] did not decide, told apart by what an operator would do.
type Cause uint8

// The causes.
const (
	CauseOther     Cause = iota
	CauseRefused         // no connection: nobody listens, or it broke before the question was sent
	CauseTimeout         // no answer within the budget
	CauseLoading         // it reads its data from disk
	CauseDown            // CLUSTERDOWN, or no primary is known
	CauseReadOnly        // it is a replica
	CauseMoved           // MOVED, ASK or TRYAGAIN: the slot is on its way to another node
	CauseMemory          // OOM: maxmemory is reached, and nothing may be evicted
	CauseForbidden       // NOPERM, NOAUTH or WRONGPASS
	CauseScript          // the script failed, or is not allowed
	CauseKey             // something that is not the store's stands where it counts the key; others are decided
)

// causes is how many there are.
const causes = int(CauseKey) + 1

var causeWords = []string{"other", "refused", "timeout", "loading", "down", "readonly", "moved", "memory", "forbidden", "script", "key"}

// String returns the word for c in logs and metrics, such as timeout.
func (c Cause) String() string { return wordOf("cause", causeWords, c) }

// A StoreError is a [Store]'s failure to decide.
type StoreError struct {
	Cause Cause
	// Unknown says that the store may have done what it was asked all the same.
	Unknown bool
	Err     error
}

// Error says the cause and what was reported.
func (e *StoreError) Error() string {
	return "strict store (" + e.Cause.String() + "): " + e.Err.Error()
}

// Unwrap returns what was reported.
func (e *StoreError) Unwrap() error { return e.Err }
