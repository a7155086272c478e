package proxytest

import "syscall"

// procAttr returns attributes that stop the child if this process dies, as on a test timeout.
func procAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} }
