package main

import (
	"io"
	"slices"
)

// A Limiter consumes one event for a key and reports whether it was allowed. It may also implement
// [io.Closer] and [Together].
type Limiter interface {
	Allow(key string) bool
}

// Together is a limiter that checks three keys in one call, such as a user, an address and a route.
// Other limiters are called once per key.
type Together interface {
	AllowThree(keys *[3]string) bool
}

// A Limit configures a limiter. The period is a day, so that no window ends and no key expires
// during a measurement.
type Limit struct {
	Events int // per day, and the burst
	Keys   int // number of keys in use
}

// A Peer is one of the limiters being compared.
type Peer struct {
	Name string
	Open func(l Limit) (Limiter, error)

	// Bare peers have one counter and ignore the key.
	Bare bool
	// Waits is set if the peer delays takes instead of denying them.
	Waits bool
	// Slow peers insert a tenth of the keys.
	Slow bool
	// Copies is how many nodes of this process keep each key; 0 means 1.
	Copies int
}

// Peers lists the limiters. The first two are Stint, with and without gossip.
var Peers = []Peer{
	stintGossip, stintAlone,
	sethvargo, xtimeMap, throttledGCRA, ululeMemory, httprateCounter, tollboothBuckets, gubernatorV1,
	xtimeBare, uberBare,
}

// keyedPeers returns the peers that count per key.
func keyedPeers() []Peer {
	return slices.DeleteFunc(slices.Clone(Peers), func(p Peer) bool { return p.Bare })
}

// nothing allows every take. It measures the loop and call overhead that all results include.
var nothing = Peer{Name: "nothing", Bare: true, Open: func(Limit) (Limiter, error) { return allowAll{}, nil }}

type allowAll struct{}

func (allowAll) Allow(string) bool { return true }

// settle waits until a limiter has replicated all its updates.
func settle(l Limiter) {
	if s, ok := l.(interface{ Settle() }); ok {
		s.Settle()
	}
}

func closeLimiter(l Limiter) {
	if c, ok := l.(io.Closer); ok {
		c.Close()
	}
}
