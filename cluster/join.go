package cluster

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	seekEvery    = 600 * time.Millisecond // plus up to 150% jitter
	seekEager    = 400 * time.Millisecond // at startup, until a peer is found
	eagerFor     = 30 * time.Second
	seedCooldown = 30 * time.Second // pause for a seed that responded but is not a member's address
	leaveTime    = 5 * time.Second  // for which a member that has left may still respond
	maxParallel  = 32               // seeds tried at once, and addresses of each seed
	maxAttempts  = maxParallel + 8  // leaves room for hints and dead members
	tryLimit     = 10 * time.Second // after which no more addresses of a seed are tried
)

// seeker chooses which seeds and dead members to contact, least recently tried first.
type seeker struct {
	seeds []string
	start time.Time
	kick  chan struct{} // wakes the discovery loop

	mu     sync.Mutex
	tried  map[string]time.Time // last attempt, for addresses that may be retried
	rest   map[string]time.Time // earliest next attempt
	busy   map[string]bool
	hinted []string // to be tried next, at most maxAttempts

	downAt   time.Time           // when a member last went down
	resolved map[string][]string // by seed: the result of its latest lookup
	reached  map[string][]string // by seed: its current addresses that have ever responded
	others   []string            // seeds not known to be this node
	failures map[string]string   // by seed: why the last attempt failed

	failing      map[string]map[string]time.Time // by seed and address; see trackFailures
	failingSince map[string]time.Time            // by seed: the first of its consecutive failures
}

func newSeeker(seeds []string, now time.Time) *seeker {
	resolved := make(map[string][]string)
	for _, seed := range seeds {
		if addr, err := netip.ParseAddrPort(seed); err == nil {
			resolved[seed] = []string{netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()).String()}
		}
	}
	return &seeker{
		seeds: seeds, start: now,
		kick:  make(chan struct{}, 1),
		tried: make(map[string]time.Time),
		rest:  make(map[string]time.Time),
		busy:  make(map[string]bool),

		resolved: resolved,
		reached:  make(map[string][]string),
		others:   slices.Clone(seeds),
		failures: make(map[string]string),
		failing:  make(map[string]map[string]time.Time),

		failingSince: make(map[string]time.Time),
	}
}

// hint schedules an immediate attempt on addr.
func (s *seeker) hint(addr string) {
	s.mu.Lock()
	if len(s.hinted) < maxAttempts && !slices.Contains(s.hinted, addr) {
		s.hinted = append(s.hinted, addr)
	}
	s.mu.Unlock()
	signal(s.kick)
}

// choose returns the addresses to try now and marks them busy until done: all hints,
// the seeds that are due and one dead member.
func (s *seeker) choose(now time.Time, alive map[string]bool, lost []string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var chosen []string
	take := func(addr string) {
		if addr != "" && !s.busy[addr] && len(s.busy) < maxAttempts {
			s.busy[addr] = true
			s.tried[addr] = now
			chosen = append(chosen, addr)
		}
	}
	for _, addr := range s.hinted {
		take(addr)
	}
	s.hinted = nil
	for range min(len(s.seeds), maxParallel-len(s.busy)) {
		take(s.stalestLocked(now, s.seeds, alive))
	}
	take(s.stalestLocked(now, lost, alive))
	maps.DeleteFunc(s.tried, func(addr string, _ time.Time) bool {
		return !s.busy[addr] && !slices.Contains(s.seeds, addr) && !slices.Contains(lost, addr)
	})
	maps.DeleteFunc(s.failingSince, func(seed string, _ time.Time) bool { return alive[seed] })
	return chosen
}

func (s *seeker) stalestLocked(now time.Time, addrs []string, alive map[string]bool) string {
	best := ""
	for _, a := range addrs {
		if alive[a] || s.busy[a] || now.Before(s.rest[a]) {
			continue
		}
		if best == "" || s.tried[a].Before(s.tried[best]) {
			best = a
		}
	}
	return best
}

// done ends an attempt. A seed that responded is skipped for a while, because its
// address may not be one that any member advertises.
func (s *seeker) done(addr string, now time.Time, answered bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.busy, addr)
	delete(s.rest, addr)
	if answered {
		delete(s.failures, addr)
	}
	if answered && slices.Contains(s.seeds, addr) && s.tried[addr].After(s.downAt.Add(leaveTime)) {
		s.rest[addr] = now.Add(seedCooldown)
	}
}

// setAddresses records what a seed has resolved to. A failed lookup keeps the previous result.
func (s *seeker) setAddresses(seed string, found []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.seeds, seed) && (len(found) > 0 || s.resolved[seed] == nil) {
		s.resolved[seed] = slices.Clone(found)
	}
}

// addresses returns the known addresses of all seeds.
func (s *seeker) addresses() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(slices.Collect(maps.Values(s.resolved))...)
}

// unresolved returns the seeds whose first lookup has not finished.
func (s *seeker) unresolved() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.seeds), func(seed string) bool {
		_, done := s.resolved[seed]
		return done
	})
}

// memberDown ends every cooldown. The member may be a seed without seeds of its own, which
// after a restart serves with empty counts until a peer contacts it.
func (s *seeker) memberDown(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.downAt = now
	clear(s.rest)
}

// track records which of a seed's addresses responded, and reports whether one has stopped
// responding. errs has an element for each target.
func (s *seeker) track(seed string, targets []string, errs []error) (lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var reached []string
	for i, target := range targets {
		if errs[i] == nil || slices.Contains(s.reached[seed], target) {
			reached, lost = append(reached, target), lost || errs[i] != nil
		}
	}
	if slices.Contains(s.seeds, seed) {
		s.reached[seed] = reached
	}
	return lost
}

// markSelf records that a seed is this node. It returns true once, when all seeds are.
func (s *seeker) markSelf(seed string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.others)
	s.others = slices.DeleteFunc(s.others, func(other string) bool { return other == seed })
	return before > 0 && len(s.others) == 0
}

// pause returns the delay before the next round.
func (s *seeker) pause(now time.Time, met bool) time.Duration {
	d := seekEvery
	if !met && len(s.seeds) > 0 && now.Sub(s.start) < eagerFor {
		d = seekEager
	}
	return d + rand.N(d*3/2)
}

// seek is the discovery loop. It runs until shutdown.
func (c *Cluster) seek() {
	c.seedIsSelf(c.self.Addr) // choose skips it as a live member
	for {
		alive, lost := c.survey()
		for _, addr := range c.seeker.choose(time.Now(), alive, lost) {
			c.wg.Go(func() { c.try(addr, alive) })
		}
		select {
		case <-time.After(c.seeker.pause(time.Now(), c.delegate.met.Load())):
		case <-c.seeker.kick:
			// Jitter spreads out bursts of hints, and nodes that lost the same member.
			if !sleep(c.ctx, 100*time.Millisecond+rand.N(400*time.Millisecond)) {
				return
			}
		case <-c.ctx.Done():
			return
		}
	}
}

// survey prunes the roster and returns the addresses of live members, including this
// node, and of members that memberlist counts as dead.
func (c *Cluster) survey() (alive map[string]bool, lost []string) {
	now, seedAddrs := time.Now(), c.seeker.addresses()
	c.mu.Lock()
	c.roster.markListed(seedAddrs)
	c.roster.sweep(now, c.cfg.Forget)
	for id, p := range c.peers {
		c.pruneLocked(id, p)
	}
	clashes := c.roster.clashes(now)
	alive = make(map[string]bool)
	for _, m := range c.roster.members() {
		switch {
		case m.State == Left:
		case m.Self || m.State == Alive && c.roster.records[m.Incarnation].heard:
			alive[m.Addr] = true
		default:
			lost = append(lost, m.Addr)
		}
	}
	c.mu.Unlock()
	for _, m := range clashes {
		c.cfg.Logger.Error("duplicate node name: give each node a unique name", "name", m.Name, "addr", m.Addr)
	}
	return alive, lost
}

// try attempts to join the cluster through one seed or address.
func (c *Cluster) try(addr string, alive map[string]bool) {
	answered := false
	defer func() { c.seeker.done(addr, time.Now(), answered) }()
	targets, err := c.lookUp(addr)
	if err != nil {
		c.tryFailed(addr, "cannot resolve seed; will retry", err)
		return
	}
	viaSeed := slices.Contains(c.seeker.seeds, addr)
	errs := c.joinAll(targets, viaSeed, func(t string) bool { return c.isSelf(t) || t != addr && alive[t] })
	c.seeker.trackFailures(addr, targets, errs, time.Now())
	c.checkStale(addr, errs)
	var self, peer bool
	var remoteErr error
	for i, t := range targets {
		switch {
		case c.isSelf(t):
			self = true
		case errs[i] == nil:
			peer = true
		case !c.isOtherFamily(t): // localhost is this node even if it listens only on IPv4
			remoteErr = errs[i]
			if viaSeed {
				c.noteRejection(t, remoteErr)
			}
		}
	}
	switch {
	case peer:
	case self && remoteErr == nil:
		c.seedIsSelf(addr)
	default:
		err = clearestError(errs...)
		c.tryFailed(addr, "cannot join seed"+joinHint(err)+"; will retry", err)
	}
	if err == nil {
		c.seeker.succeeded(addr)
	}
	// A node without peers may have the only copy of the counts, so it keeps looking. The response
	// may also have been its own, through a load balancer.
	answered = !c.seeker.track(addr, targets, errs) && err == nil && c.delegate.hasPeer()
}

func (c *Cluster) seedIsSelf(seed string) {
	if c.seeker.markSelf(seed) && c.cfg.SelfSeeded != nil {
		c.post(c.cfg.SelfSeeded)
	}
}

// joinAll joins the targets concurrently, because each silent one takes seconds to fail. It
// returns an error for each target, which is nil if it responded or was skipped.
func (c *Cluster) joinAll(targets []string, viaSeed bool, skip func(string) bool) []error {
	ctx, cancel := context.WithTimeout(c.ctx, tryLimit)
	defer cancel()
	errs := make([]error, len(targets))
	slots := make(chan struct{}, maxParallel)
	var wg sync.WaitGroup
	for i, t := range targets {
		if skip(t) {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			if errs[i] = ctx.Err(); errs[i] == nil {
				errs[i] = c.join(t, viaSeed)
			}
			<-slots
		})
	}
	wg.Wait()
	return errs
}

// join joins the cluster through the node at addr. memberlist flattens errors to
// text, so a failed handshake is taken from the wire instead. It rejects another label by just
// closing the stream, so that reason is taken from the identity check.
func (c *Cluster) join(addr string, viaSeed bool) error {
	mayJoin, checkErr := c.checkIdentity(addr, viaSeed)
	if !mayJoin {
		return checkErr
	}
	stop := c.wire.watchHandshakes(addr)
	_, err := c.list.Join([]string{addr})
	handshakeErr := stop()
	if err == nil {
		return nil
	}
	return clearestError(handshakeErr, errors.Unwrap(err), err, checkErr) // err is a multi-line list of one error
}
