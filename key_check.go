package stint

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/text/redact"
)

// This file refuses a key with which an operation would succeed, and affect no caller.
//
// A rule with user.Or(address) counts acme under 1:acme. A ban of acme would then succeed and deny nobody, so it is an error.
//
// The node must not guess the key. An ID can itself look like 1:acme or an address, and would then name another caller.
// A process without the rule could not make the same guess. And the program may count acme itself, so takes stay literal.

// checkTarget returns an error for a charge, ban or override of a key that no rule builds, unless the program uses that key itself.
func (l *Limiter) checkTarget(ctx context.Context, key string) error {
	if l.err != nil {
		return l.err
	}
	if _, misses := l.node.keyForms.Misses(l.state.name, key); !misses || l.hasEntry(key) || l.mayHaveUsage(ctx, key) {
		return nil
	}
	return l.plainKeyError()
}

// checkEntry is checkTarget for a ban or an override. It also refuses a listed digest, unless the program uses it as a key.
// A charge is not checked for that, or a caller could avoid its costs by choosing such a name.
func (l *Limiter) checkEntry(ctx context.Context, key string) error {
	if l.err != nil {
		return l.err
	}
	if l.isListedDigest(key) {
		if u, _ := l.usage(ctx, key); u.Used == 0 {
			return l.digestError(key)
		}
	}
	return l.checkTarget(ctx, key)
}

// isListedDigest reports whether key is, or is likely to be, what lists show in place of a secret key of this limit.
func (l *Limiter) isListedDigest(key string) bool {
	return redact.IsLabel(key) && !l.hasEntry(key) && (l.countsCredentials() || l.state.hidden.Load() || l.lists(key))
}

// lists reports whether a ban or an override is listed under label. A node without the rule, such as a worker, knows
// only from this that its peers' keys are secret. It reads every ban and override.
func (l *Limiter) lists(label string) bool {
	id := l.state.table.ID()
	for o := range l.node.engine.Overrides(0, math.MaxUint64) {
		if o.Key == label && (o.Limit == id || o.Limit == replica.Temporary.ID(id)) && l.node.activeRate(o) != nil {
			return true
		}
	}
	return slices.ContainsFunc(keyHost{node: l.node}.BansOf(l.state.name), func(b keyform.Ban) bool { return b.Key == label })
}

func (l *Limiter) digestError(label string) error {
	return fmt.Errorf("%s is the digest that lists show for a secret, and not a key of limit %s: pass the key itself", quote(label), quote(l.state.name))
}

// hasEntry reports whether key has an override or a ban.
func (l *Limiter) hasEntry(key string) bool {
	n, s := l.node, l.state
	hash := s.table.Hash(key)
	return n.keyRate(s.table, hash) != nil || n.table.Banned(s.table, hash, n.now())
}

// checkFound passes on err, the result of reading or refunding key. If that found no events, it returns an
// error if key is a listed digest, or the plain value of a caller who has some.
func (l *Limiter) checkFound(ctx context.Context, key string, events int64, err error) error {
	if events != 0 || err != nil {
		return err
	}
	meant, _ := l.node.keyForms.Misses(l.state.name, key)
	if slices.ContainsFunc(meant, func(key string) bool { return l.mayHaveUsage(ctx, key) }) {
		return l.plainKeyError()
	}
	if l.isListedDigest(key) {
		return l.digestError(key)
	}
	return nil
}

func (l *Limiter) mayHaveUsage(ctx context.Context, key string) bool {
	u, err := l.usage(ctx, key)
	return u.Used > 0 || err != nil
}

// plainKeyError omits the key, which may be a credential.
func (l *Limiter) plainKeyError() error {
	return fmt.Errorf("no rule of limit %s counts this key: pass the result of the rule's Key.For, "+
		"or use another limit for keys that you count yourself", quote(l.state.name))
}
