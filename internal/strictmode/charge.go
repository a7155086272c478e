package strictmode

import "context"

// Charge records n ≥ 1 events that have already happened, and fills res from a peek at one more.
// The events become a pending write, so the backend applies them once even if it is failing now.
func (l *Limit) Charge(ctx context.Context, key string, hash uint64, n int64, res *Result) error {
	c, now := l.c, l.c.cfg.Now()
	p := l.policyFor(hash, now)
	if l.handle.Exempt(hash, now) {
		return l.Decide(ctx, &Request{Key: key, Hash: hash, N: 1, Op: OpPeek}, res)
	}
	// The write is queued first, so that no other request restores a lost key with these events too.
	writes, wake := l.queueWrite(key, hash, now, n, n, l.chargeUrgentAt(&p, hash, now))
	l.record(hash, now, n)
	l.NoteCharge(key, now, n)
	if p.constant && c.available() { // a blocked key's peek does not reach the backend
		l.flushKey(ctx, hash)
	}
	for range max(writes, 1) { // a request carries only the oldest write
		*res = Result{}
		if err := l.Decide(ctx, &Request{Key: key, Hash: hash, N: 1, Op: OpPeek}, res); err != nil {
			return err
		}
		if res.Source != SourceStrict {
			break
		}
	}
	switch res.Source {
	case SourceStrict:
		l.byBackend.allowed.Add(n)
	case SourceFallback:
		l.byFallback[p.OnFailure].allowed.Add(n)
	}
	if wake {
		c.wake()
	}
	return nil
}

// record counts events in memory, even if they put a bucket deep into debt.
func (l *Limit) record(hash uint64, now, n int64) {
	if cfg := &l.c.cfg; !cfg.Table.Record(l.handle, hash, now, n) {
		cfg.WithEngine(func(now int64) { cfg.ChargeDebt(now, l.handle, hash, n) })
	}
}

// chargeUrgentAt returns the size at which the write of a charge below Near becomes urgent.
func (l *Limit) chargeUrgentAt(p *Policy, hash uint64, now int64) int64 {
	if !l.c.nearEnabled(p) {
		return neverUrgent
	}
	used, _ := l.usage(hash, now)
	return max((p.nearThreshold()-used)/(2*int64(l.c.cfg.Table.Nodes())), 1)
}

// NoteCharge adds a charge to the FailLocal count, if the limit has one.
func (l *Limit) NoteCharge(key string, now, n int64) {
	if local, hash := l.localCount(key, now); local != nil && !l.exempt(key, now) {
		l.c.cfg.Table.Record(local, hash, now, n)
	}
}
