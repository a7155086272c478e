//go:build unix && !linux

package fleet

import "syscall"

// DieWithUs is nothing where the system has nothing for it.
func DieWithUs() *syscall.SysProcAttr { return nil }
