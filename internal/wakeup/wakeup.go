// Package wakeup wakes a goroutine that waits on a channel with a buffer of one.
package wakeup

// Signal sends on c unless a signal is already pending. It never blocks.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
