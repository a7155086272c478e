package replica

// This file frees the slots of a process that has crashed, instead of letting its callers wait for them to expire.
// README.md has the protocol.

// ProcessBoundTTL is the TTL with which a node asks for slots that end with its process, such as those of a request
// that it is serving. It is 30 s and one nanosecond. That nanosecond is how the key's owner knows them, because an owner
// of version 0.25.0 rejects a request with a field that it does not know. No other caller has a reason for such a TTL.
const ProcessBoundTTL = 30_000_000_001

// BindToProcess returns the ID for a hold of slots with the given TTL, which the node holder has asked for. id is from
// [Engine.NewHoldID]. A record names only the key's owner, so a process-bound hold has bits of its holder in its ID.
func BindToProcess(id uint64, ttl int64, holder uint64) uint64 {
	if ttl != ProcessBoundTTL {
		return id
	}
	return id&^randomMask | holder&randomMask
}

// ReleaseSlotsOf releases the slots that are bound to a node whose process has ended. Of all other slots, one in 16
// million has the same bits by chance, and is released too.
func (e *Engine) ReleaseSlotsOf(now int64, holder uint64) {
	for name, h := range e.holds {
		occupies := h.record.Open && h.record.Until > now && h.record.Slots() > 0
		if occupies && name.id&randomMask == holder&randomMask {
			_ = e.settle(now, h, 0) // at worst it expires
		}
	}
	e.processOutput(now)
}
