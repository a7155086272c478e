package engine

// Bootstrap ends the wait for a first peer, unless one has come up already.
func (e *Engine) Bootstrap(now int64) {
	e.ledger.Bootstrap(now)
	e.processOutput(now)
}
