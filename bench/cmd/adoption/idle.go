package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
)

const replicaCount = 3

// idleResident starts replicas of a program as the README does, and returns their mean resident bytes after the idle time.
func idleResident(program string, idle time.Duration) (int64, error) {
	var replicas []*process.Server
	seed := ""
	for range replicaCount {
		addrs, err := process.FreeAddrs("127.0.0.1", 2)
		if err != nil {
			return 0, err
		}
		env := []string{"ADDR=" + addrs[0], "STINT_GOSSIP=" + addrs[1], "STINT_JOIN=" + seed, "GOGC=100", "GOMEMLIMIT=off"}
		server, err := process.Start(env, program)
		if err != nil {
			return 0, err
		}
		defer server.Kill()
		if err := process.Await(context.Background(), func() bool { return listens(addrs[0]) }); err != nil {
			return 0, fmt.Errorf("starting a replica: %w: %s", err, &server.Said)
		}
		replicas, seed = append(replicas, server), addrs[1]
	}
	time.Sleep(idle)
	var sum int64
	for _, server := range replicas {
		sum += server.Resident()
	}
	return sum / replicaCount, nil
}

func listens(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
