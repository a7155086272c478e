package process

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// endWithUs has a server end when this process does, however that comes about.
var endWithUs = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

// CPUTime is what processes have used of all processors.
func CPUTime(pids ...int) (sum time.Duration) {
	for _, pid := range pids {
		var t unix.Timespec
		if unix.ClockGettime(int32(^pid<<3|2), &t) == nil { // the clock of a process, see clock_getcpuclockid
			sum += time.Duration(t.Nano())
		}
	}
	return sum
}

// Wire is how many bytes have passed over loopback, headers and acknowledgements included.
func Wire() (n int64) {
	text, err := os.ReadFile("/proc/self/net/dev")
	if err != nil {
		return 0
	}
	if _, counts, ok := bytes.Cut(text, []byte(" lo:")); ok {
		fmt.Sscan(string(counts), &n)
	}
	return n
}

// Resident returns the server's resident memory in bytes.
func (s *Server) Resident() int64 {
	var size, pages int64
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", s.PID()))
	fmt.Sscan(string(text), &size, &pages)
	return pages * int64(os.Getpagesize())
}

// PeakResident returns the most resident memory that the server has had, in bytes.
func (s *Server) PeakResident() int64 {
	var kibibytes int64
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	_, value, _ := bytes.Cut(text, []byte("VmHWM:"))
	fmt.Sscan(string(value), &kibibytes)
	return kibibytes << 10
}

// Stolen returns the CPU time that the host has withheld from all cores of this virtual machine, in steps of 10 ms.
func Stolen() time.Duration {
	var user, nice, system, idle, iowait, irq, softirq, steal int64
	text, _ := os.ReadFile("/proc/stat")
	fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal)
	return time.Duration(steal) * 10 * time.Millisecond
}
