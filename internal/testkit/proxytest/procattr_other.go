//go:build !linux

package proxytest

import "syscall"

// procAttr returns nil: the parent-death signal is used only on Linux.
func procAttr() *syscall.SysProcAttr { return nil }
