package op

import (
	"cmp"
	"time"
)

// This file has the order in which a TakeAll decides its keys, whether owners, the store or memory count them:
//
//	The key with room for the fewest calls decides first.
//
// Keys cannot be decided atomically if different nodes or Redis scripts count them, so a denial refunds the other keys a
// round trip later. Suppose that 50 parallel calls need 10/s for their user, and 30/min with a ban for their address. If
// the address came first, it would count 30 calls, and ban the caller for takes that are about to be refunded. The user
// passes only 10 calls on, for which every other key has room.
//
// The room is that in this node's table, which can lack its peers' latest takes. Two keys whose rooms are nearly equal
// can therefore still decide in the wrong order. If they seem equal, the key whose denial does less harm decides first.

// A Harm is what a denial does to the caller.
type Harm uint8

const (
	ShortWait Harm = iota // under a period of less than an hour
	LongWait              // under a period of an hour or more
	Banning               // under a limit with a ban
)

// HarmOf returns the Harm of a limit with the given period.
func HarmOf(period time.Duration, bans bool) Harm {
	switch {
	case bans:
		return Banning
	case period >= time.Hour:
		return LongWait
	}
	return ShortWait
}

// SetOrder sets the Room and Harm of the last of items, which has the given events left. The takes of one key are decided
// together, so it gives them all the least of their rooms, and the greatest of their harms.
func SetOrder(items []Item, left int64, harm Harm) {
	last := &items[len(items)-1]
	last.Room, last.Harm = left/last.Total, harm
	for i := 0; last.Route != Memory && i < len(items)-1; i++ {
		if other := &items[i]; other.Route == last.Route && other.Req.Key == last.Req.Key {
			last.Room, last.Harm = min(last.Room, other.Room), max(last.Harm, other.Harm)
			other.Room, other.Harm = last.Room, last.Harm
		}
	}
}

// Compare is negative if a decides before b, and 0 if either may.
func Compare(a, b *Item) int { return cmp.Or(cmp.Compare(a.Room, b.Room), cmp.Compare(a.Harm, b.Harm)) }

// tieRank orders the routes of keys with equal room, whatever their harm. An owner spares the store a call. Memory spares
// nobody a refund, and its keys never have less room than they seem to.
var tieRank = [...]int{Owner: 0, Store: 1, Memory: 2}

// FirstRoute returns the route of the item that decides first.
func FirstRoute(items []Item) Route {
	first := &items[0]
	for i := range items {
		if item := &items[i]; cmp.Or(cmp.Compare(item.Room, first.Room), tieRank[item.Route]-tieRank[first.Route]) < 0 {
			first = item
		}
	}
	return first.Route
}
