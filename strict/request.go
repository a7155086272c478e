package strict

import (
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/storeapi"
)

// verb is a script operation. The first four equal the stint.StoreVerb values.
type verb byte

const (
	verbTake    = verb(stint.StoreTake)
	verbPeek    = verb(stint.StorePeek)
	verbReserve = verb(stint.StoreReserve)
	verbHold    = verb(stint.StoreHold)
	verbRefund  = verbHold + 1 // GIVE in the scripts
	verbSettle  = verbHold + 2
	verbBan     = verbHold + 3
	verbExpire  = verbHold + 4 // expire holds as of a past time

	// Added to a verb.
	verbWithNext verb = 128 // the request ends with History.Ends and Next
	verbKeep     verb = 64  // see keepRecord
	verbRealign  verb = 32  // see replaceRecord
	verbGossiped verb = 16  // the request ends with what the node knows by gossip
	verbLease    verb = 8   // it takes or returns a lease
)

// request is the operation on one Redis key in a script call. Whoever creates it sets the
// operation and what the node knows. [Store.call] maintains the rest.
type request struct {
	plan *plan
	key  string // in Redis
	verb verb
	n    int64

	// Arguments of particular verbs.
	hold     stint.HoldID  // verbHold and verbSettle
	ttl      time.Duration // verbHold
	private  bool          // verbHold: its index entry stays in this process
	age      time.Duration // verbSettle: for how long the nodes have counted the cost
	mark     int64         // verbRefund: when the events were counted; see stint.StoreAnswer.Mark
	reset    bool          // verbRefund: refund everything
	ban      time.Duration // verbBan: 0 lifts the ban
	keepsBan bool          // verbBan: an active ban stays as it is
	asOf     int64         // verbExpire: µs on Redis's clock
	wantUsed bool          // a peek at slots

	// What the node knows. All are zero for a Store without a node.
	pending     *stint.StoreAsk // has a pending write, which the script applies first
	restore     int64           // the usage to start from if Redis has no record; stint.StoreAsk.Seen
	node        storeapi.Knowledge
	nodeHistory storeapi.History // covers the key's overrides, so it takes precedence over Store.histories

	// Brought up to date before each attempt.
	window    bounds // of a calendar limit
	change    limitChange
	contested bool // see Store.isContested

	retry retryState // what earlier attempts have found
}

// needsAside reports whether the call must declare the key's "aside" hash; see lua/aside.lua.
func (req *request) needsAside() bool {
	return req.retry.declareAside || req.contested || req.pending != nil || req.verb == verbHold || req.verb == verbSettle
}

// bounds are those of a window, in µs.
type bounds struct{ from, to int64 }
