package testkit

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// ReservePort reserves a loopback port until lock is closed, and the TCP port 10,000 higher, which
// Redis Cluster uses. Both are below the ephemeral range. The lock is the higher UDP port. It keeps
// other tests and processes from choosing them, so the port refuses connections until it is used.
func ReservePort() (port int, lock io.Closer, err error) {
	for range 1000 {
		port := 10_000 + rand.IntN(10_000)
		lock, err := net.ListenPacket("udp", Loopback(port+10_000))
		if err != nil {
			continue
		}
		if unused(port) && unused(port+10_000) {
			return port, lock, nil
		}
		lock.Close()
	}
	return 0, nil, errors.New("no free port from 10000 to 19999")
}

// FreePort returns a port from [ReservePort], which stays reserved until the test ends.
func FreePort(t testing.TB) int {
	t.Helper()
	port, lock, err := ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	return port
}

// FreeAddr returns the address of a [FreePort].
func FreeAddr(t testing.TB) string {
	t.Helper()
	return Loopback(FreePort(t))
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func unused(port int) bool {
	// A process forked now would keep the listener open until its exec. On other systems,
	// net.Listen may take this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", Loopback(port))
	return err == nil && l.Close() == nil
}
