package cluster

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
)

// A Replica is a service in a process of its own.
type Replica struct {
	*process.Server
	Addr, Gossip string
	ReadyAt      time.Time
}

// A Service says how to start its replicas.
type Service struct {
	Program string // listens at the variable ADDR, once it is ready
	Env     []string
	Gossips bool // by STINT_GOSSIP and STINT_JOIN
}

// Start returns a ready replica, which the caller must kill. The first one's seed is empty.
func (s Service) Start(seed string) (*Replica, error) {
	addrs, err := process.FreeAddrs("127.0.0.1", 2)
	if err != nil {
		return nil, err
	}
	r := &Replica{Addr: addrs[0], Gossip: addrs[1]}
	env := append([]string{"ADDR=" + r.Addr, "GOGC=100", "GOMEMLIMIT=off"}, s.Env...)
	if s.Gossips {
		env = append(env, "STINT_GOSSIP="+r.Gossip, "STINT_JOIN="+seed)
	}
	if r.Server, err = process.Start(env, s.Program); err != nil {
		return nil, err
	}
	if err := process.Await(context.Background(), r.listens); err != nil {
		r.Kill()
		return nil, fmt.Errorf("starting a replica: %w: %s", err, &r.Said)
	}
	r.ReadyAt = time.Now()
	return r, nil
}

func (r *Replica) listens() bool {
	conn, err := net.Dial("tcp", r.Addr)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// Replicas are the processes of one service.
type Replicas []*Replica

// StartAll starts n replicas, one after another. The caller must kill them, even after an error.
func (s Service) StartAll(n int) (all Replicas, err error) {
	seed := ""
	for range n {
		r, err := s.Start(seed)
		if err != nil {
			return all, err
		}
		all, seed = append(all, r), r.Gossip
	}
	return all, nil
}

// Kill ends the processes.
func (all Replicas) Kill() {
	for _, r := range all {
		r.Kill()
	}
}
