//go:build !linux

package proxytest

import "syscall"

// dieWithUs is nothing where the system has nothing for it.
func dieWithUs() *syscall.SysProcAttr { return nil }
