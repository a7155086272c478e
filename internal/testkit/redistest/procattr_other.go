//go:build !linux

package redistest

import "syscall"

var endWithTest *syscall.SysProcAttr
