package fleet

import "syscall"

// DieWithUs has a process killed if this one ends first, as when a test times out.
func DieWithUs() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
