package daemon

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/limitname"
)

// This file tells an operator how far a change has got. A response without such a warning means that the node knows
// of no replica that lacks the change.

// A changeKind says what a change has changed. The kinds travel differently.
type changeKind int

const (
	overrideChange changeKind = iota // gossip carries it in every mode, and Redis never does
	slotsChange                      // a node frees only the slots that gossip has shown it
	usageChange                      // Redis has it under a strict limit
	banChange                        // Redis has it under a strict limit, and so do the nodes
)

// warnOfReach warns if other replicas have missed c.
func (d *Daemon) warnOfReach(c *change, kind changeKind) {
	limit, reach := c.target.Counting(d.node), d.forms.Reach()
	inStore := kind >= usageChange && d.forms.InStore(limitname.Of(limit))
	onlyHere := "only this node has changed"
	if c.Unchanged {
		onlyHere = "only this node was checked"
	}

	switch {
	case inStore && kind == usageChange:
	case reach.OnlyStore && !inStore:
		c.Warn(onlyHere + ", because it does not gossip and Redis does not store this change: repeat it on any other replica")
	case limit.Mode == stint.Local && kind != overrideChange && d.node.Addr() != "":
		c.Warn("the limit has mode=local, so " + onlyHere)
	case len(reach.Missed) > 0:
		c.Warn("the change has not reached " + strings.Join(reach.Missed, " or ") + ": a running replica gets it when it reconnects")
	case reach.Isolated:
		c.Warn("this node cannot reach all other replicas: they get the change when it joins them")
	}
}

// sharesBansByStore reports whether only Redis takes a ban of c to other replicas.
func (d *Daemon) sharesBansByStore(c *change) bool {
	return d.forms.InStore(limitname.Of(c.target.Counting(d.node))) && d.forms.Reach().OnlyStore
}

// warnIfBanNotStored warns if Redis does not have the ban that was to last until end, and other replicas go by Redis.
func (d *Daemon) warnIfBanNotStored(c *change, end time.Time) {
	if !d.sharesBansByStore(c) {
		return
	}
	const tolerance = time.Second
	stored := d.forms.BanInStore(c.ctx, limitname.Of(c.target.Counting(d.node)), c.target.Key)
	if (stored - time.Until(end)).Abs() > tolerance {
		c.Warn("only this node has changed, because it does not gossip and Redis has not stored the ban: ban the key again once Redis works")
	}
}

// explainStoreFailure replaces a failure of Redis with an error that names its cause in plain words, followed by what
// outcome says has changed. It returns any other error as it is.
func explainStoreFailure(err error, outcome func(*stint.StoreError) string) error {
	failure, ok := errors.AsType[*stint.StoreError](err)
	if !ok {
		return err
	}
	cause := "Redis is unavailable"
	switch failure.Cause {
	case stint.CauseMemory:
		cause = "Redis is out of memory"
	case stint.CauseForbidden, stint.CauseScript, stint.CauseKey:
		cause = fmt.Sprintf("Redis has refused the change (%v)", failure.Err)
	}
	plain := api.NewError(err, http.StatusServiceUnavailable)
	plain.Message = cause + ", so " + outcome(failure)
	return plain
}

// refundOutcome describes a reset or refund that Redis has failed.
func refundOutcome(e *stint.StoreError) string {
	if e.Unknown {
		return "the usage in Redis may not have changed: look the key up again once Redis works"
	}
	return "the usage in Redis has not changed: try again once Redis works"
}

// unbanOutcome describes an unban that Redis has failed.
func (d *Daemon) unbanOutcome(e *stint.StoreError) string {
	switch {
	case d.forms.Reach().OnlyStore:
		return "only this node has lifted the ban, and Redis may still enforce it: unban again once Redis works"
	case e.Cause == stint.CauseKey:
		return "the ban is lifted only on the nodes"
	}
	return "the ban is lifted only on the nodes: this one lifts it in Redis once Redis works, but if it stops before that, unban again"
}
