package daemon

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/limitname"
	"github.com/stint-go/stint/internal/text/redact"
)

// This file decides whether a name is a secret, such as an API key, or an ID, if a limit can count it as either.
//
// A wrong guess stops nobody, and a ban of a secret's plain text also publishes it. One limit cannot tell: the caller
// may not have used its routes, a rate of 100/s forgets it within a second, and anyone can send a customer's ID as
// an API key to one route. So all limits are asked, and a name that they have seen in both ways is ambiguous.
//
// A key has been seen if it has usage or a recent denial. An ID has also been seen if it has a ban or an override,
// so that a key from the list of bans always finds itself. A digest has not, because its ban may be a wrong guess.
//
// An ID that has been seen only elsewhere is weak evidence: a client may have sent its API key in the wrong header
// once. So the name's digests are kept. A ban covers them too, and their bans and overrides are shown and removed.

// A nameSearch asks all limits about one name, at most once for each reading. It lasts for one request.
type nameSearch struct {
	name string

	// onlyStoreOf, if set, is the one strict limit for which Redis is asked. A program can peek
	// before each take, so a peek must not cost a round trip for every limit.
	onlyStoreOf string

	mu         sync.Mutex
	everywhere []candidate // of all limits; nil until a reading needs them
	seen       map[reading]func() bool
}

// A reading is the caller that a candidate stands for, whatever its limit is.
type reading struct {
	value   string
	secret  bool
	source  string // of an ID, because the usage of a team named bob is no sign of such a user
	mayBeID bool
}

func (c *candidate) reading() reading {
	value, _ := redact.CutAlternative(c.Key)
	if c.Secret {
		return reading{value: value, secret: true}
	}
	return reading{value: value, source: c.source, mayBeID: c.mayBeID}
}

// seenAnywhere reports whether any limit has seen the name as r. Concurrent calls wait for the first one's answer.
func (d *Daemon) seenAnywhere(ctx context.Context, s *nameSearch, r reading) bool {
	s.mu.Lock()
	if s.seen == nil {
		s.seen = map[reading]func() bool{}
		for _, limit := range d.forms.Limits() {
			s.everywhere = append(s.everywhere, d.candidates(limit, s.name, d.forms.Uses(limit))...)
		}
	}
	seen := s.seen[r]
	if seen == nil {
		seen = sync.OnceValue(func() bool {
			return d.anySeen(ctx, filter(s.everywhere, func(c candidate) bool { return c.reading() == r }), s.onlyStoreOf)
		})
		s.seen[r] = seen
	}
	s.mu.Unlock()
	return seen()
}

// markSeen sets seen on the candidates that read a name as a secret or as an ID, if there are both.
// It reports whether there are.
func (d *Daemon) markSeen(ctx context.Context, s *nameSearch, all []candidate) bool {
	var secrets, ids []*candidate
	for i := range all {
		c := &all[i]
		switch {
		case !c.competes(all):
		case c.Secret:
			secrets = append(secrets, c)
		default:
			ids = append(ids, c)
		}
	}
	if len(secrets) == 0 || len(ids) == 0 {
		return false
	}

	isSecret := false
	for _, c := range secrets {
		c.seen = d.seenAnywhere(ctx, s, c.reading())
		isSecret = isSecret || c.seen
	}

	// After a restart, or without gossip, only Redis may know the usage of an ID. Asking sends it the plain text,
	// so only the limit that was named is asked, and not about a known secret if gossip supplies the usage.
	mayAskStore := !isSecret || d.node.Addr() == ""
	for _, c := range ids {
		c.seen = d.seenAnywhere(ctx, s, c.reading())
		if !c.seen && mayAskStore && c.fit >= 0 && c.Limit.Mode == stint.Strict {
			c.seen = anyState(d.stateOf(ctx, &c.Target))
		}
	}
	return true
}

// competes reports whether c fits as well as any of all, or may be an ID from the program's own function.
func (c *candidate) competes(all []candidate) bool {
	return c.mayBeID || c.fit >= 0 && c.fit == all[0].fit
}

// anySeen reports whether any of the candidates has been seen under its limit. It sends a store only digests.
func (d *Daemon) anySeen(ctx context.Context, all []candidate, onlyStoreOf string) bool {
	seen := make([]bool, len(all))
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	inParallel(search, len(all), func(i int) {
		if seen[i] = d.isSeen(ctx, &all[i], onlyStoreOf); seen[i] {
			cancel()
		}
	})
	return slices.Contains(seen, true)
}

func (d *Daemon) isSeen(ctx context.Context, c *candidate, onlyStoreOf string) bool {
	if d.isMarked(c) {
		return true
	}

	inStore := c.Limit.Mode == stint.Strict || c.Base.Mode == stint.Strict
	mayAskStore := c.Secret && slices.Contains([]string{"", limitname.Of(c.Base), limitname.Of(c.Limit)}, onlyStoreOf)
	if inStore && !mayAskStore {
		return d.usedInTable(c)
	}
	return d.stateOf(ctx, &c.Target).used
}

// isMarked reports whether c has been seen, whatever its usage is.
func (d *Daemon) isMarked(c *candidate) bool {
	_, overridden := d.node.Override(c.Key, c.Counting(d.node))
	changed := overridden || d.node.Banned(c.Key, c.Base) || d.node.Banned(c.Key, c.Limit)
	return d.recentlyDenied(&c.Target) || changed && !c.Secret
}

func (d *Daemon) usedInTable(c *candidate) bool {
	return d.forms.HasUsage(limitname.Of(c.Counting(d.node)), c.Key)
}

// skipsID reports whether a peek reads as a secret a name that its limit has seen as an ID. It asks no owner or store.
func (d *Daemon) skipsID(n *naming) bool {
	return n.key().Secret && slices.ContainsFunc(n.best, func(c candidate) bool {
		return !c.Secret && strings.EqualFold(c.Key, n.name) && (d.usedInTable(&c) || d.isMarked(&c))
	})
}

// unseenDigests returns, with their state, the secrets among all if the name has been seen only as an ID.
func (d *Daemon) unseenDigests(ctx context.Context, all, seen []candidate) []candidate {
	if slices.ContainsFunc(seen, func(c candidate) bool { return c.Secret }) {
		return nil
	}
	digests := filter(all, func(c candidate) bool { return c.Secret && c.competes(all) })
	for i := range digests {
		digests[i].state = d.stateOf(ctx, &digests[i].Target)
	}
	return digests
}

// seenCandidates returns the candidates that have been seen, and those that go together with one of them.
// ambiguous reports that they belong to several callers.
func seenCandidates(all []candidate) (seen []candidate, ambiguous bool) {
	together := slices.ContainsFunc(all, func(c candidate) bool { return c.seen && c.together })
	seen = filter(all, func(c candidate) bool { return c.seen || together && c.together })
	for i := range seen {
		seen[i].fit = max(seen[i].fit, keyform.Loose) // an ID from the program's own function fits once it has been seen
	}
	return seen, len(seen) > 1 && slices.ContainsFunc(seen, func(c candidate) bool { return !c.together })
}
