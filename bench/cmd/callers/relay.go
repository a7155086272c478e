package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
)

// relayVariable makes this program a relay. It holds its own address, that of Redis, and the delay in nanoseconds.
const relayVariable = "BENCH_RELAY"

// startRelay starts a process that passes connections on to target, and delays the replies. The caller must kill it.
func startRelay(target string, delay time.Duration) (_ *process.Server, addr string, err error) {
	program, err := os.Executable()
	if err != nil {
		return nil, "", err
	}
	addrs, err := process.FreeAddrs("127.0.0.1", 1)
	if err != nil {
		return nil, "", err
	}
	relay, err := process.Start([]string{fmt.Sprintf("%s=%s %s %d", relayVariable, addrs[0], target, delay)}, program)
	if err != nil {
		return nil, "", err
	}
	err = process.Await(context.Background(), func() bool {
		conn, err := net.Dial("tcp", addrs[0])
		return err == nil && conn.Close() == nil
	})
	if err != nil {
		relay.Kill()
		return nil, "", fmt.Errorf("%w: %s", err, &relay.Said)
	}
	return relay, addrs[0], nil
}

// serveRelayIfChild does not return in a process started by [startRelay].
func serveRelayIfChild() {
	var addr, target string
	var delay time.Duration
	if _, err := fmt.Sscan(os.Getenv(relayVariable), &addr, &target, &delay); err != nil {
		return
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		log.Fatal(err)
	}
	for {
		client, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		server, err := net.Dial("tcp", target)
		if err != nil {
			log.Fatal(err)
		}
		go func() { io.Copy(server, client); server.Close() }()
		go func() { copyLate(client, server, delay); client.Close() }()
	}
}

// copyLate is [io.Copy], but writes each piece delay after it has read it. As on a long wire, any number of pieces are on
// their way at once. Sleeping between a read and its write would instead hold up a pipelined connection.
func copyLate(to io.Writer, from io.Reader, delay time.Duration) {
	type piece struct {
		data []byte
		due  time.Time
	}
	pieces := make(chan piece, 1024) // more than the callers have calls
	go func() {
		defer close(pieces)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			pieces <- piece{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()
	for p := range pieces {
		time.Sleep(time.Until(p.due))
		to.Write(p.data) // after a failure, the other direction closes from
	}
}
