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

// A place says where a kind of change is kept under a strict limit. Under any other limit, only the nodes keep it.
type place int

const (
	onNodes         place = iota // an override, or slots
	inStore                      // usage
	inStoreAndNodes              // a ban
)

// warnOfReach warns if other replicas have missed c.
func (d *Daemon) warnOfReach(c *change, kept place) {
	limit, reach := c.target.Counting(d.node), d.forms.Reach()
	if limit.Mode != stint.Strict && c.target.Base.Mode != stint.Strict {
		kept = onNodes
	}
	onlyHere := "only this node has changed"
	if c.Unchanged {
		onlyHere = "only this node was checked"
	}

	switch {
	case kept == inStore:
	case limit.Mode == stint.Local && (reach.OnlyStore || d.node.Addr() != ""):
		c.Warn("the limit has mode=local, so " + onlyHere)
	case reach.OnlyStore && kept == onNodes:
		c.Warn(onlyHere + ", because it does not gossip and Redis does not store this change: repeat it on each replica")
	case len(reach.Missed) > 0:
		c.Warn("the change has not reached " + strings.Join(reach.Missed, " or ") + ": a running replica gets it when it reconnects")
	case reach.Isolated:
		c.Warn("this node cannot reach all other replicas: they get the change when it joins them")
	}
}

// warnIfBanNotStored warns if Redis lacks a strict ban of the given length, and no gossip can make up for that.
func (d *Daemon) warnIfBanNotStored(c *change, since time.Time, length time.Duration) {
	limit := c.target.Counting(d.node)
	if limit.Mode != stint.Strict || !d.forms.Reach().OnlyStore {
		return
	}
	const tolerance = time.Second
	if left := d.forms.BanInStore(c.ctx, limitname.Of(limit), c.target.Key); left < length-time.Since(since)-tolerance {
		c.Warn("only this node has changed, because it does not gossip and Redis has not stored the ban: if Redis is down, ban the key again when it is back")
	}
}

// explainStoreFailure replaces a failure of Redis with an error that says what became of subject, such as "the ban",
// which was to be done, such as "lifted". It returns any other error as it is.
func explainStoreFailure(err error, subject, done string) error {
	failure, ok := errors.AsType[*stint.StoreError](err)
	if !ok {
		return err
	}
	outcome := "was not"
	if failure.Unknown {
		outcome = "may not have been"
	}
	plain := api.NewError(err, http.StatusServiceUnavailable)
	plain.Message = fmt.Sprintf("Redis is unavailable, so %s %s %s: look the key up again when Redis is back; stint doctor shows the cause", subject, outcome, done)
	return plain
}
