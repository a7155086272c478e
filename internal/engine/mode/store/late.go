package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/storeapi"
)

// This file tracks late calls: those that continue in the backend after their caller has stopped waiting.

// "Late and lost replies" in strict/README.md has the ordinary case. The refund of a late response includes any lease
// that it granted. If the response is lost, the count can be wrong in these cases:
//   - Without gossip, the pending write can miss events. On a single node, it misses at most the amount of the key's
//     takes in flight, which only the backend has counted yet. Among several nodes, the backend's count is above this
//     node's, so the write adds no doubtful events. The node reports both as a possible loss.
//   - A take that the failure policy denied stays counted if the backend ran it.
//   - A hold counts twice until its TTL ends.
//   - A take that reaches the backend only after its pending write, over two seconds late, can count twice, because
//     takes have no ID.

// trackLateCall lets Close wait for the call that has failed with err, if it continues.
func (c *Coordinator) trackLateCall(err error) {
	call, ok := errors.AsType[*storeapi.LateCall](err)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.late) == cap(c.late) {
		c.late = slices.DeleteFunc(c.late, (*storeapi.LateCall).Finished)
		c.late = slices.Grow(c.late, len(c.late)) // or a nearly full list would be scanned at every call
	}
	c.late = append(c.late, call)
}

// cancelGrace is how long Close waits for canceled calls to return.
const cancelGrace = 100 * time.Millisecond

// endLateCalls waits for the late calls until ctx ends, and then cancels them.
func (c *Coordinator) endLateCalls(ctx context.Context) {
	c.mu.Lock()
	calls := c.late
	c.late = nil
	c.mu.Unlock()
	await := func(ctx context.Context) {
		for _, call := range calls {
			select {
			case <-call.Done():
			case <-ctx.Done():
			}
		}
	}
	await(ctx)
	for _, call := range calls {
		call.Cancel()
	}
	grace, cancel := context.WithTimeout(context.Background(), cancelGrace)
	defer cancel()
	await(grace)
}

// lostCall stands for every call that has ended without a response.
var lostCall = func() *storeapi.LateCall {
	c := storeapi.NewLateCall(errors.New("the response was lost"), nil)
	c.Finish(false)
	return c
}()

// unansweredOf returns what the backend may have counted of req, whose call has failed with err.
func unansweredOf(req *op.Request, err error) unansweredTake {
	if !outcomeUnknown(err) {
		return unansweredTake{}
	}
	t := unansweredTake{call: lostCall}
	if late, ok := errors.AsType[*storeapi.LateCall](err); ok {
		t.call = late
	}
	if req.Kind != op.Hold { // a hold expires in the backend
		t.n = req.N
	}
	return t
}

// An unansweredTake is n events of a pending write, which were first sent in call. It is zero if
// there was no such call.
type unansweredTake struct {
	call *storeapi.LateCall
	n    int64
}
