package table

// UsageBase returns the active definition or, if the limit is paused, the one before the pause.
func (l *Limit) UsageBase() *Def { return &l.usageBase().Def }

// ResumedBase reports whether a key's last override has ended without ever converting its usage,
// because it was Unlimited or Blocked.
func (l *Limit) ResumedBase(hash uint64, now int64) bool {
	o := l.overrideAt(hash, now)
	return o.active == nil && o.prev != nil && o.prev.gen != overrideGen
}
