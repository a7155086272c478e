//go:build !linux

package redistest

import "syscall"

var procAttr *syscall.SysProcAttr
