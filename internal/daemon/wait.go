package daemon

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/rules"
)

// takeInTurn waits until the take and all earlier waiters are allowed. If that would take too long,
// it responds at once. A client that disconnects consumes nothing.
func (d *Daemon) takeInTurn(w http.ResponseWriter, r *http.Request, req *api.TakeRequest, t *rules.Target) {
	wait := req.Wait.Duration()
	// Without a deadline there is nothing to put off. That of reading is over with the body.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + timeout))
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	defer context.AfterFunc(d.waiting, cancel)()
	err := d.node.Wait(ctx, t.Key, t.Deciding(d.node), req.Events())
	var late *stint.WaitError
	switch {
	case err == nil:
		dec := d.peekAt(t, 1)
		dec.OK, dec.Banned, dec.RetryAfter, dec.Delay = true, false, 0, 0
		answer(w, &dec)
	case r.Context().Err() != nil, d.waiting.Err() != nil: // a disconnected client never reads this
		fail(w, http.StatusServiceUnavailable, "shutting down: no events were consumed; retry on another node")
	case errors.As(err, &late):
		d.refuseWait(w, req, t, late.Wait)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, stint.ErrNever), errors.Is(err, stint.ErrQueueFull):
		d.refuseWait(w, req, t, time.Second)
	default:
		d.failed(w, "take", err)
	}
}

// refuseWait answers a take that could not be had in time: not before a certain time if
// nothing but the line stands in its way.
func (d *Daemon) refuseWait(w http.ResponseWriter, req *api.TakeRequest, t *rules.Target, line time.Duration) {
	dec := d.peekAt(t, req.Events())
	if dec.OK {
		dec.OK, dec.RetryAfter, dec.Delay = false, api.Seconds(line), 0
	}
	answer(w, &dec)
}
