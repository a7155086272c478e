package op

import "cmp"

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
// can therefore still decide in the wrong order.

// SetRoom sets the Room of the last of items, which has the given events left. The takes of one key are decided
// together, so it gives them all the least of their rooms.
func SetRoom(items []Item, left int64) {
	last := &items[len(items)-1]
	last.Room = left / last.Total
	for i := 0; last.Route != Memory && i < len(items)-1; i++ {
		if other := &items[i]; other.Route == last.Route && other.Req.Key == last.Req.Key {
			last.Room = min(last.Room, other.Room)
			other.Room = last.Room
		}
	}
}

// CompareRoom is negative if a decides before b, and 0 if either may.
func CompareRoom(a, b *Item) int { return cmp.Compare(a.Room, b.Room) }

// tieRank orders the routes of keys with equal room. An owner spares the store a call, and memory spares nobody a refund.
var tieRank = [...]int{Owner: 0, Store: 1, Memory: 2}

// FirstRoute returns the route of the item that decides first.
func FirstRoute(items []Item) Route {
	first := &items[0]
	for i := range items {
		if item := &items[i]; cmp.Or(CompareRoom(item, first), tieRank[item.Route]-tieRank[first.Route]) < 0 {
			first = item
		}
	}
	return first.Route
}
