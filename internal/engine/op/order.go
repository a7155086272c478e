package op

import (
	"cmp"
	"slices"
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
//
// Keys that different parties count decide route by route; see [Routes]. Among owners, and in the store, they follow
// [Compare], but the store spends a round trip on that only where it matters; see [StoreKeepsOrder].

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
	if last.Route == Memory { // memory decides all of its keys together
		return
	}
	for i := range len(items) - 1 {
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

// Routes returns the order of the routes. After the first, the others follow in the order owners, store, memory.
func Routes(items []Item) [3]Route {
	order, first := [...]Route{Owner, Store, Memory}, firstRoute(items)
	copy(order[1:], order[:slices.Index(order[:], first)])
	order[0] = first
	return order
}

// firstRoute returns the route of the key with the least room, unless memory has to give way to the store.
func firstRoute(items []Item) Route {
	first := &items[0]
	var usesStore, bansRemotely bool
	for i := range items {
		item := &items[i]
		if cmp.Or(cmp.Compare(item.Room, first.Room), tieRank[item.Route]-tieRank[first.Route]) < 0 {
			first = item
		}
		if item.Route == Store {
			usesStore = true
		}
		if item.Route != Memory && item.Harm == Banning {
			bansRemotely = true
		}
	}
	switch {
	case first.Route != Memory:
		return first.Route
	case bansRemotely: // a burst that memory denies must not reach that limit
		return Memory
	case usesStore: // this node may not know that the store denies a flood, which would then occupy a common limit in memory
		return Owner
	}
	return Memory
}

// StoreKeepsOrder reports whether the store's first key is worth a round trip of its own, before the others that have not
// been taken. That is so if one of them can cause more than a short wait. Keys that compare equal stay in one write, or two
// calls for their last events could each get one.
func StoreKeepsOrder(items []Item) bool {
	var earlier *Item
	var differ, harms bool
	for i := range items {
		item := &items[i]
		if item.Route != Store || item.Taken {
			continue
		}
		if earlier != nil && Compare(earlier, item) != 0 {
			differ = true
		}
		if item.Harm > ShortWait {
			harms = true
		}
		earlier = item
	}
	return differ && harms
}
