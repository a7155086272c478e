package bucket

// Refilled returns the number of whole events that refill in d nanoseconds.
func (l *Limit) Refilled(d int64) int64 { return l.events(span{max(d, 0), 0}) }

// MaxDebt returns the largest debt bound for [Limit.Charge], a little over 1,000 bursts.
// [Limit.Take] would mistake more for a clock that went backwards.
func (l *Limit) MaxDebt() int64 { return l.Debt(mostNodes) }
