//go:build !linux

package bootclock

// Suspended returns 0, because the time spent in suspends is unknown.
func Suspended() int64 { return 0 }
