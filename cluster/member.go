package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// State is a member's liveness as this node sees it.
type State uint8

const (
	Alive State = iota // responds to direct or indirect probes, or its links carry frames
	Dead               // stopped responding; still being retried
	Left               // left gracefully; soon removed from the list
)

// String returns "alive", "dead" or "left".
func (s State) String() string {
	switch s {
	case Alive:
		return "alive"
	case Dead:
		return "dead"
	case Left:
		return "left"
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}

// Member is a process that is or was in the cluster.
type Member struct {
	Name        string
	Addr        string // host:port
	Incarnation uint64
	State       State
	Self        bool // true for this node
}

// EventKind is the type of an [Event].
type EventKind uint8

const (
	// MemberUp reports that a peer joined, recovered or changed its address.
	MemberUp EventKind = iota + 1

	// MemberDown reports that a peer died or left; see [Member.State].
	MemberDown

	// LinkUp reports that the outgoing stream to a peer is open and empty.
	LinkUp

	// LinkDown reports that the outgoing stream broke. Frames that the peer had not
	// read are lost.
	LinkDown
)

// String returns a name such as "member up".
func (k EventKind) String() string {
	switch k {
	case MemberUp:
		return "member up"
	case MemberDown:
		return "member down"
	case LinkUp:
		return "link up"
	case LinkDown:
		return "link down"
	}
	return fmt.Sprintf("EventKind(%d)", uint8(k))
}

// Event is a change in the cluster as this node sees it. Each member's events come in
// this order: [MemberUp], alternating [LinkUp] and [LinkDown], then [MemberDown]. The
// sequence repeats if the member recovers.
type Event struct {
	Kind   EventKind
	Member Member
}

// byNameThenIncarnation gives member lists and events a deterministic order.
func byNameThenIncarnation(a, b Member) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Incarnation, b.Incarnation))
}

func sortMembers(ms []Member) { slices.SortFunc(ms, byNameThenIncarnation) }
