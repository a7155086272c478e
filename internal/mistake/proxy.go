package mistake

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Sampling.
const (
	checksPerMinute = 256 // the first requests of each minute are all checked
	checkOneIn      = 64  // of the later ones
	clockOneIn      = 8   // requests look for the start of a new minute
	followUps       = 16  // requests checked after one that leaves the vote in doubt
)

// The vote.
const (
	maxVoters  = 64
	strays     = 2  // ordinary clients, such as monitors, may outnumber forwarders by this many
	safeLead   = 16 // of ordinary clients, at which the vote is not in doubt
	minClients = 8  // that forwarders must name

	// A vote expires after voteRounds minutes that had forwarded requests, so that a short burst
	// on a quiet service does not outlast its ordinary clients, or else after voteLifetime.
	// After a CDN is added to a running service, the votes of its former direct clients must expire
	// first, so the report can take about seven minutes.
	voteRounds   = 5
	voteLifetime = 30 * time.Minute

	// The forwarded requests that confirm a majority.
	confirmLasting   = 8 // it has lasted a minute, or is an unopposed internal gateway's
	confirmUnopposed = 32
	confirmOpposed   = 128
)

// A ProxyCheck detects a proxy that is taken for the client: it tests whether most clients arrive
// through addresses that forward for others. Anyone can invent forwarded addresses, so each counted
// address has one vote, however many requests it sends or clients it names.
//
// The zero value is ready to use, and is safe for concurrent use.
type ProxyCheck struct {
	opening atomic.Int32 // requests so far, until there are checksPerMinute
	minute  atomic.Int64
	checked atomic.Int32 // in that minute
	extra   atomic.Int32 // follow-ups that are due

	mu         sync.Mutex
	voters     []voter // least recent first
	round      int
	roundStart time.Time
	majority   majority
}

// A voter is a recently counted address.
type voter struct {
	addr     netip.Addr
	forwards bool
	relayed  bool // arrived through a trusted proxy
	round    int
	seen     time.Time
}

// A majority is the evidence gathered since the forwarders were last outvoted.
type majority struct {
	since    time.Time
	requests int
	clients  []netip.Addr // distinct, at most minClients
}

// Due reports whether to examine a request. It takes no lock. The first requests are always examined.
// After them byChance is true, since the evidence then depends on random draws and on the clock.
func (c *ProxyCheck) Due() (due, byChance bool) {
	if !c.sample() {
		return false, false
	}
	return true, c.opening.Load() >= checksPerMinute || c.opening.Add(1) > checksPerMinute
}

func (c *ProxyCheck) sample() bool {
	draw := rand.Uint32()
	if draw%clockOneIn == 0 {
		if minute := time.Now().Unix() / 60; c.minute.Load() != minute {
			c.minute.Store(minute)
			c.checked.Store(0)
		}
	}
	if c.checked.Load() < checksPerMinute {
		c.checked.Add(1)
		return true
	}
	if c.extra.Load() > 0 {
		c.extra.Add(-1)
		return true
	}
	return draw%checkOneIn == 0
}

// Untrusted is like [ProxyCheck.ForwardsForMost], but needs no vote for a connection from an
// internal address, which clients on the internet cannot make.
func (c *ProxyCheck) Untrusted(r Request, client, peer netip.Addr) bool {
	if client == peer && IsInternal(client) && forwardsForAnother(r, client) {
		c.extra.Store(1) // keeps the mistake listed if traffic drops
		return true
	}
	return c.ForwardsForMost(r, client, peer)
}

// ForwardsForMost records a request that was attributed to client, and reports whether client is
// one of the proxies through which most clients arrive. peer is the connection's address. Both are
// zero on a Unix socket.
func (c *ProxyCheck) ForwardsForMost(r Request, client, peer netip.Addr) bool {
	v := voter{addr: subscriber(client), relayed: client != peer, seen: time.Now()}
	claimed := claimedClient(r, client, v.relayed)
	internal := IsInternal(client)
	// A public address that forwards for private ones is an office's proxy, and rightly counted.
	v.forwards = claimed.IsValid() && (internal || !IsInternal(claimed))
	if !v.forwards && (internal && !v.relayed || isProbe(r)) {
		return false
	}

	if !c.mu.TryLock() { // requests are only sampled, so none waits for another
		return false
	}
	defer c.mu.Unlock()

	isNew := c.voteLocked(v)
	if !v.forwards {
		// Internal callers can use up the minute's first checks. The sample alone may then have so few
		// of hundreds of ordinary clients that one forger outvotes them.
		if isNew && len(c.voters) < safeLead {
			c.extra.Store(followUps)
		}
		return false
	}

	forwarders, ordinary := c.tallyLocked(v)
	found := false
	if ordinary > forwarders+strays {
		c.majority = majority{}
	} else {
		c.majority.add(subscriber(claimed), v.seen)
		found = c.majority.confirmed(ordinary > 0, internal && !IsInternal(claimed), v.seen)
	}

	// A random sample would miss the ordinary clients beside a busy forger.
	inDoubt := ordinary < forwarders+safeLead && c.majority.requests < confirmOpposed
	if !found && (isNew || inDoubt) {
		c.extra.Store(followUps)
	}
	return found
}

// voteLocked records v, and reports whether it had no such vote. A proxy that also sends requests
// of its own has one vote on each side.
func (c *ProxyCheck) voteLocked(v voter) (isNew bool) {
	if v.forwards && v.seen.Sub(c.roundStart) >= time.Minute {
		c.round++
		c.roundStart = v.seen
	}
	v.round = c.round
	i := slices.IndexFunc(c.voters, func(old voter) bool { return old.addr == v.addr && old.forwards == v.forwards })
	if i >= 0 {
		c.voters = slices.Delete(c.voters, i, i+1)
	} else if len(c.voters) == maxVoters {
		c.voters = slices.Delete(c.voters, 0, 1)
	}
	c.voters = append(c.voters, v)
	return i < 0
}

// tallyLocked counts the current votes on suspect, the latest voter.
func (c *ProxyCheck) tallyLocked(suspect voter) (forwarders, ordinary int) {
	for _, v := range c.voters {
		switch {
		case c.round-v.round > voteRounds || suspect.seen.Sub(v.seen) >= voteLifetime:
		case v.forwards:
			forwarders++
		case v.relayed || !suspect.relayed: // what bypasses a trusted proxy says nothing of what is before it
			ordinary++
		}
	}
	return forwarders, ordinary
}

func (m *majority) add(client netip.Addr, now time.Time) {
	if m.requests == 0 {
		m.since = now
	}
	m.requests = min(m.requests+1, confirmOpposed)
	if len(m.clients) < minClients && !slices.Contains(m.clients, client) {
		m.clients = append(m.clients, client)
	}
}

// confirmed reports whether ordinary clients have had their chance to appear. opposed is whether
// any has, and gateway whether the suspect is an internal address that forwards for a public one.
func (m *majority) confirmed(opposed, gateway bool, now time.Time) bool {
	switch {
	case gateway && !opposed:
		return m.requests >= confirmLasting
	case len(m.clients) < minClients:
		return false
	case now.Sub(m.since) >= time.Minute:
		return m.requests >= confirmLasting
	case opposed:
		return m.requests >= confirmOpposed
	}
	return m.requests >= confirmUnopposed
}

// subscriber reduces an IPv6 address to its /64, within which a client can choose freely.
func subscriber(addr netip.Addr) netip.Addr {
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().Addr()
	}
	return addr
}

// UntrustedProxy describes a proxy that is counted as the client. counter says what counts it.
func UntrustedProxy(counter string, proxy netip.Addr, remedy string) Mistake {
	return proxyMistake(counter+" counts", proxy, " as the client, so all clients behind it share one budget", remedy)
}

// AllowedProxy describes a proxy whose place on the allow list exempts its clients.
func AllowedProxy(proxy netip.Addr, remedy string) Mistake {
	return proxyMistake("the rules file's allow list covers", proxy, " that is taken for the client, so no client behind it is limited", remedy)
}

func proxyMistake(subject string, proxy netip.Addr, effect, remedy string) Mistake {
	if !IsInternal(proxy) {
		remedy = "First check that the address is your load balancer's or in your CDN's published networks. " +
			"If it is not, change nothing: any client can pose as a proxy, and a trusted one evades its limits. " + remedy +
			" A CDN's customers share its networks, so read its own client address header, and accept requests only from your account."
	}
	return Mistake{Cause: fmt.Sprintf("%s a proxy at %s%s", subject, proxyName(proxy), effect), Remedy: remedy}
}

func proxyName(proxy netip.Addr) string {
	if !proxy.IsValid() {
		return "a local socket"
	}
	return proxy.String()
}
