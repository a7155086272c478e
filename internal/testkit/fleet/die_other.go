//go:build unix && !linux

package fleet

import "syscall"

// DieWithUs does nothing on this system.
func DieWithUs() *syscall.SysProcAttr { return nil }
