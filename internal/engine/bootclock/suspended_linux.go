package bootclock

import (
	"syscall"
	"unsafe"
)

// The clocks of clock_gettime(2). They differ only in that the first one stops during a suspend.
const (
	clockMonotonic = 1
	clockBoottime  = 7
)

// Suspended returns the nanoseconds spent in suspends since boot, or 0 if they are unknown. Setting the wall clock does not change them.
func Suspended() int64 {
	boot, bootOK := read(clockBoottime) // first, so that a stall between the readings does not look like a suspend
	monotonic, monotonicOK := read(clockMonotonic)
	if !bootOK || !monotonicOK {
		return 0
	}
	return max(boot-monotonic, 0)
}

func read(clock uintptr) (nanoseconds int64, ok bool) {
	var t syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&t)), 0)
	return t.Nano(), errno == 0
}
