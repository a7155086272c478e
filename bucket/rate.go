package bucket

// Rate returns the rate that was passed to [New], in lowest terms.
func (l *Limit) Rate() (events, perNanos int64) { return int64(l.den), int64(l.num) }
