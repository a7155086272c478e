package owner

import "time"

// A partition or a pause can hold a request back until long after its sender has fallen back.
// Executing it then would count its events twice, or let a reset refund later usage. A request
// therefore carries a deadline. If it is the response that is late, the sender undoes the request.

// MinTimeout returns the wait that a request must exceed to be sent. It leaves a quarter of the
// round trip, which is a minimum, for the response's jitter.
func MinTimeout(roundTrip time.Duration) time.Duration { return roundTrip + roundTrip/4 }

// deadlineFor returns the deadline of a request that is sent now and awaited for budget, or 0 for
// none. ok is false if no response can arrive in time, so that sending it could only do harm.
func (c *Coordinator) deadlineFor(peer uint64, code opcode, now int64, budget time.Duration) (deadline int64, ok bool) {
	links, slack := c.links.Load(), int64(budget)
	if idempotent := code == opSettle || code == opBan || code == opOverride || code == opTemporary; !idempotent {
		// The peer's clock offset hides the way there, and the response needs the way back.
		slack -= int64(MinTimeout(time.Duration(links.roundTrips[peer])))
	}
	if _, understands := links.offsets[peer]; understands {
		deadline = now + slack
	}
	return deadline, slack > 0
}

// expired reports whether a peer will have stopped waiting for a request with the given deadline.
func (c *Coordinator) expired(peer uint64, deadline int64) bool {
	if deadline == 0 {
		return false
	}
	offset, known := c.links.Load().offsets[peer]
	if !known {
		c.x.LockEngine()
		offset, known = c.x.Engine.ClockOffset(peer)
		c.x.UnlockEngine()
	}
	return known && c.x.Now()-offset > deadline
}

// UndoLate returns the requests that refund what an owner consumed for a request whose response
// came too late. The failure policy has decided that request, and counted it if it was allowed.
func UndoLate(request, response []byte) (undo [][]byte) {
	calls, err := decodeRequest(request, nil)
	if err != nil {
		return nil
	}
	if s, err := decodeResponse(response, calls); err != nil || s != statusOK {
		return nil
	}
	for _, k := range calls {
		switch {
		case k.code == opCharge:
			k.code = opReturn
		case !k.res.OK: // a batch consumes all or nothing
			return nil
		case k.code == opHold:
			k.code, k.req.N = opSettle, 0
		case k.req.N > 0 && (k.code == opTake || k.code == opReserve || k.code == opWait):
			k.code = opUndo
		default:
			continue
		}
		k.receipt, k.req.TTL, k.deadline = k.res.Receipt, 0, 0
		undo = append(undo, appendRequest(nil, []call{k}))
	}
	return undo
}
