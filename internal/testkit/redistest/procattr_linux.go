package redistest

import "syscall"

// endWithTest has a server end when its test is killed.
var endWithTest = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
