package daemon

import (
	"context"
	"slices"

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

// markSeen sets seen on the candidates that read name as a secret or as an ID, if there are both.
// It reports whether there are.
func (d *Daemon) markSeen(ctx context.Context, limit, name string, all []candidate) bool {
	var secrets, ids []*candidate
	applies := false
	for i := range all {
		c := &all[i]
		switch {
		case !c.competes(all):
			continue
		case c.Secret:
			secrets = append(secrets, c)
		default:
			ids = append(ids, c)
		}
		// A lookup also visits every other caller's override in a rules file, of which there can be thousands.
		applies = applies || limitname.Of(c.Base) == limit || limitname.Of(c.Limit) == limit
	}
	if len(secrets) == 0 || len(ids) == 0 || !applies {
		return false
	}

	var everywhere []candidate
	for _, other := range d.forms.Limits() {
		everywhere = append(everywhere, d.candidates(other, name, d.forms.Uses(other))...)
	}
	isSecret := false
	for _, c := range secrets {
		c.seen = d.anySeen(ctx, filter(everywhere, c.readsAlike))
		isSecret = isSecret || c.seen
	}

	// After a restart, or without gossip, only Redis may know the usage of an ID. Asking sends it the plain text,
	// so only the limit that was named is asked, and not about a known secret if gossip supplies the usage.
	mayAskStore := !isSecret || d.node.Addr() == ""
	for _, c := range ids {
		c.seen = d.anySeen(ctx, filter(everywhere, c.readsAlike))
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

// readsAlike reports whether a candidate of another limit is the same caller as c. An ID must have the same
// source, because the usage of a team named bob is no sign of such a user.
func (c *candidate) readsAlike(other candidate) bool {
	own, _ := redact.CutAlternative(c.Key)
	value, _ := redact.CutAlternative(other.Key)
	if own != value || c.Secret != other.Secret {
		return false
	}
	return c.Secret || c.source == other.source && c.mayBeID == other.mayBeID
}

// anySeen reports whether any of the candidates has been seen under its limit. It sends a store only digests.
func (d *Daemon) anySeen(ctx context.Context, all []candidate) bool {
	seen := make([]bool, len(all))
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	inParallel(search, len(all), func(i int) {
		if seen[i] = d.isSeen(ctx, &all[i]); seen[i] {
			cancel()
		}
	})
	return slices.Contains(seen, true)
}

func (d *Daemon) isSeen(ctx context.Context, c *candidate) bool {
	counting := c.Counting(d.node)
	if d.recentlyDenied(&c.Target) {
		return true
	}
	if c.Secret {
		return d.stateOf(ctx, &c.Target).used
	}

	_, overridden := d.node.Override(c.Key, counting)
	switch {
	case overridden, d.node.Banned(c.Key, c.Base), d.node.Banned(c.Key, c.Limit):
		return true
	case c.Limit.Mode == stint.Strict, c.Base.Mode == stint.Strict:
		return d.forms.HasUsage(limitname.Of(counting), c.Key)
	}
	return d.stateOf(ctx, &c.Target).used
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
