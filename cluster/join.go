package cluster

import (
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	seekEvery    = 2 * time.Second        // plus up to 150% jitter
	seekEager    = 400 * time.Millisecond // at startup, until a peer is found
	eagerFor     = 30 * time.Second
	seedCooldown = 30 * time.Second // pause for a seed that responded but is not a member's address
	maxAttempts  = 8                // concurrent join attempts
	tryLimit     = 10 * time.Second // after which no more addresses of a seed are tried
)

// seeker chooses which seeds and dead members to contact, least recently tried first.
type seeker struct {
	seeds []string
	start time.Time
	kick  chan struct{} // look again soon

	mu     sync.Mutex
	tried  map[string]time.Time // last attempt, for addresses that may be retried
	rest   map[string]time.Time // earliest next attempt
	busy   map[string]bool
	hinted []string // to be tried next, at most maxAttempts
}

func newSeeker(seeds []string, now time.Time) *seeker {
	return &seeker{
		seeds: seeds, start: now,
		kick:  make(chan struct{}, 1),
		tried: make(map[string]time.Time),
		rest:  make(map[string]time.Time),
		busy:  make(map[string]bool),
	}
}

// hurry wakes the discovery loop.
func (s *seeker) hurry() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// hint schedules an immediate attempt on addr.
func (s *seeker) hint(addr string) {
	s.mu.Lock()
	if len(s.hinted) < maxAttempts && !slices.Contains(s.hinted, addr) {
		s.hinted = append(s.hinted, addr)
	}
	s.mu.Unlock()
	s.hurry()
}

// choose returns the addresses to try now and marks them busy until done: all hints,
// one seed and one dead member.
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
	take(s.stalestLocked(now, s.seeds, alive))
	take(s.stalestLocked(now, lost, alive))
	for addr := range s.tried {
		if !s.busy[addr] && !slices.Contains(s.seeds, addr) && !slices.Contains(lost, addr) {
			delete(s.tried, addr)
		}
	}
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
	if answered && slices.Contains(s.seeds, addr) {
		s.rest[addr] = now.Add(seedCooldown)
	}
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
	for {
		alive, lost := c.survey()
		for _, addr := range c.seeker.choose(time.Now(), alive, lost) {
			c.wg.Go(func() { c.try(addr, alive) })
		}
		t := time.NewTimer(c.seeker.pause(time.Now(), c.delegate.met.Load()))
		select {
		case <-t.C:
		case <-c.seeker.kick:
			t.Stop()
			// Jitter spreads out bursts of hints, and nodes that lost the same member.
			if !sleep(c.ctx, 100*time.Millisecond+rand.N(400*time.Millisecond)) {
				return
			}
		case <-c.ctx.Done():
			t.Stop()
			return
		}
	}
}

// survey prunes the roster and returns the addresses of live members, including this
// node, and of dead members.
func (c *Cluster) survey() (alive map[string]bool, lost []string) {
	now := time.Now()
	c.mu.Lock()
	c.roster.sweep(now, c.cfg.Forget)
	for id, p := range c.peers {
		c.pruneLocked(id, p)
	}
	clashes := c.roster.clashes(now)
	alive = make(map[string]bool)
	for _, m := range c.roster.members() {
		switch m.State {
		case Alive:
			alive[m.Addr] = true
		case Dead:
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
	start := time.Now()
	for _, t := range targets {
		switch {
		case t == c.self.Addr:
			continue
		case t != addr && alive[t]:
			answered = true
			continue
		case c.ctx.Err() != nil || time.Since(start) > tryLimit:
			return
		}
		if e := c.join(t); e != nil {
			err = e
			continue
		}
		answered = true
	}
	if err != nil && !answered {
		c.tryFailed(addr, "cannot join seed"+joinHint(err)+"; will retry", err)
	}
}

// join joins the cluster through the node at addr. memberlist flattens errors to
// text, so a failed handshake is taken from the wire instead.
func (c *Cluster) join(addr string) error {
	stop := c.wire.watchHandshakes(addr)
	_, err := c.list.Join([]string{addr})
	handshakeErr := stop()
	if err == nil {
		return nil
	}
	return cmp.Or(handshakeErr, errors.Unwrap(err), err) // err is a multi-line list of one error
}

// joinHint returns a suffix for the log message if err has a cause that an
// operator must fix. Errors after the handshake come from the peer, crypto/tls or
// the network, and memberlist preserves only their text.
func joinHint(err error) string {
	if cause := encryptionError(err); cause != nil {
		return ": " + cause.Error()
	}
	text := err.Error()
	switch {
	case strings.Contains(text, keyNeeded):
		return ": peer requires a cluster key, but this node has none"
	case strings.Contains(text, "remote error: tls:"):
		return ": " + errRefusedKey.Error()
	}
	for _, e := range []error{io.EOF, syscall.ECONNRESET, syscall.EPIPE} {
		if strings.Contains(text, e.Error()) {
			return ": peer closed the connection: check that the label and cluster key match"
		}
	}
	return ""
}

func (c *Cluster) tryFailed(addr, cause string, err error) {
	switch {
	case c.ctx.Err() != nil:
	case slices.Contains(c.seeker.seeds, addr):
		c.peerLog.log(addr, cause, "err", err)
	default:
		c.cfg.Logger.Debug("dead member is still unreachable", "addr", addr, "err", err)
	}
}
