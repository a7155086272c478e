package differential_test

import (
	"slices"
	"time"
)

const (
	hostCount = 4
	day       = 24 * time.Hour
)

// A script is the input of one run. It stays valid when steps are removed, because a run skips
// those that do not apply.
type script struct {
	seed         int // of the incarnations and the network
	startsAt     time.Time
	lingers      bool // the run waits for routine repair before it ends
	defaults     bool // nodes use the default intervals
	slowLink     bool // between A and C
	bothSides    bool // nodes act even if they lack earlier updates
	simultaneous bool // steps do not wait for a change of definition to be well away
	limits       []namedRate
	steps        []step
}

type namedRate struct{ name, rate string }

type counterID struct{ limit, key string }

func (id counterID) String() string { return id.limit + "/" + id.key }

type action string

// Operations.
const (
	take           action = "take"
	takeAll        action = "take-all"
	peek           action = "peek"
	hold           action = "hold"
	settle         action = "settle"
	release        action = "release"
	renew          action = "renew"
	reserve        action = "reserve"
	cancel         action = "cancel"
	wait           action = "wait"
	charge         action = "charge"
	refund         action = "return"
	reset          action = "reset"
	ban            action = "ban"
	unban          action = "unban"
	override       action = "override"
	removeOverride action = "remove-override"
)

// Events that affect whole nodes.
const (
	setLimit  action = "set-limit"
	sleep     action = "sleep"
	join      action = "join"    // without a state file
	restore   action = "restore" // from the state file, if there is one
	leave     action = "leave"
	crash     action = "crash"
	shutdown  action = "shutdown" // of all nodes, for a duration
	partition action = "partition"
	breakLink action = "break-link"
	heal      action = "heal"
	corrupt   action = "corrupt" // a count on all nodes, to test the oracle
)

type step struct {
	action   action
	host     int       // an operation moves on to the next host if this one cannot act
	counter  counterID // without a key for setLimit
	second   counterID // of takeAll
	other    int       // a second host, or which hold or reservation
	n        int64
	duration time.Duration
	rate     string
	// temporary makes override and removeOverride act on the temporary override.
	temporary bool
	// hurried skips the wait for failure detection after a fault and, if both sides act, the wait
	// for replication before the step.
	hurried bool
}

func hostName(i int) string { return string(rune('A' + i)) }

// abrupt reports whether s is a fault that peers have to detect.
func (s step) abrupt() bool {
	return s.action == crash || s.action == partition || s.action == breakLink
}

// converts reports whether s changes a key's definition, and so converts its usage.
func (s step) converts() bool {
	return s.action == override || s.action == removeOverride || s.action == setLimit
}

func (s step) bans() bool { return s.action == ban || s.action == unban }

// endsHold reports whether s ends a hold, or moves its end.
func (s step) endsHold() bool { return s.action == settle || s.action == release || s.action == renew }

// counters returns the counters that s operates on.
func (s step) counters() []counterID {
	return slices.DeleteFunc([]counterID{s.counter, s.second}, func(id counterID) bool { return id.key == "" })
}

// affects reports whether s can affect a counter or, if id has no key, any counter of the limit.
func (s step) affects(id counterID) bool {
	if len(s.counters()) == 0 {
		return s.action != setLimit || s.counter.limit == id.limit
	}
	return slices.ContainsFunc(s.counters(), func(c counterID) bool { return c == id || id == counterID{limit: c.limit} })
}
