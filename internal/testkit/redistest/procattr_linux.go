package redistest

import "syscall"

// procAttr kills the server if the test process dies.
var procAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
