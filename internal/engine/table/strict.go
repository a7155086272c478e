package table

// UsageBase returns the active definition or, if the limit is paused, the one before the pause.
func (l *Limit) UsageBase() *Def { return &l.usageBase().Def }
