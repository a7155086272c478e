package process

import (
	"context"
	"fmt"
	"net"
)

// StartRedis starts a redis-server without persistence on loopback, and waits until it accepts
// connections. The caller must kill it.
func StartRedis() (s *Server, addr string, err error) {
	addrs, err := FreeAddrs("127.0.0.1", 1)
	if err != nil {
		return nil, "", err
	}
	addr = addrs[0]
	host, port, _ := net.SplitHostPort(addr)
	s, err = Start(nil, "redis-server", "--bind", host, "--port", port, "--save", "", "--appendonly", "no")
	if err != nil {
		return nil, "", err
	}
	err = Await(context.Background(), func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	if err != nil {
		s.Kill()
		return nil, "", fmt.Errorf("%w: redis-server output: %s", err, &s.Said)
	}
	return s, addr, nil
}
