// Package socket opens the daemon's listeners.
package socket

import (
	"errors"
	"net"
	"os"
	"syscall"

	"github.com/stint-go/stint/internal/fileerr"
)

// Listen is like [net.Listen], but replaces a Unix socket that a killed process has left behind.
// The process's umask and the directory's permissions decide who can connect to it.
func Listen(network, addr string) (net.Listener, error) {
	listener, err := net.Listen(network, addr)
	if err == nil || network != "unix" {
		return listener, err
	}
	if stale(addr) && os.Remove(addr) == nil {
		listener, err = net.Listen(network, addr)
	}
	remedies := fileerr.Create
	remedies.Other = "choose an unused path of under 100 bytes"
	return listener, remedies.Explain(err)
}

func stale(path string) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != os.ModeSocket {
		return false
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
