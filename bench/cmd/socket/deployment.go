package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/bench/internal/wrk"
)

const (
	replicaCount = 3
	flushTime    = 120 * time.Millisecond // outlasts the default sync interval
)

//go:embed clients.lua
var script string

// A replica is a service in a process of its own.
type replica struct {
	*process.Server
	url, gossip string
}

// startReplica returns a listening replica, which the caller must kill. The first one's seed is empty.
func startReplica(service, seed string) (*replica, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	addrs, err := process.FreeAddrs("127.0.0.1", 2)
	if err != nil {
		return nil, err
	}
	env := []string{replicaVariable + "=" + service + " " + addrs[0], "STINT_GOSSIP=" + addrs[1], "STINT_JOIN=" + seed, "GOGC=100", "GOMEMLIMIT=off"}
	server, err := process.Start(env, program)
	if err != nil {
		return nil, err
	}
	err = process.Await(context.Background(), func() bool {
		conn, err := net.Dial("tcp", addrs[0])
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	if err != nil {
		server.Kill()
		return nil, fmt.Errorf("%w: %s", err, &server.Said)
	}
	return &replica{server, "http://" + addrs[0], addrs[1]}, nil
}

var control = http.Client{Timeout: process.Patience}

func (r *replica) status() (s status, err error) {
	resp, err := control.Get(r.url + "/status")
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&s)
	return s, err
}

// A deployment is the replicas of one service. Only the first receives requests.
type deployment struct {
	replicas  []*replica
	gossips   bool
	started   time.Time
	ready     time.Time // when all replicas had joined
	responses int64     // in all turns so far
}

// start starts the replicas. The caller must kill them, even after an error.
func (d *deployment) start(service string) error {
	d.gossips, d.started = service == "stint", time.Now()
	seed := ""
	for range replicaCount {
		r, err := startReplica(service, seed)
		if err != nil {
			return err
		}
		d.replicas, seed = append(d.replicas, r), r.gossip
	}
	_, err := d.awaitReplication()
	d.ready = time.Now()
	return err
}

func (d *deployment) kill() {
	for _, r := range d.replicas {
		r.Kill()
	}
}

// turn loads the first replica, and returns the CPU time of all replicas per request, in microseconds.
func (d *deployment) turn(length time.Duration) (float64, error) {
	before := d.cpuTime()
	run, err := wrk.Run(d.replicas[0].url, length, script, clients...)
	if err != nil {
		return 0, err
	}
	d.responses += run.Responses
	after, err := d.awaitReplication()
	if err != nil {
		return 0, err
	}
	return 1e6 * (after - before).Seconds() / float64(run.Responses), nil
}

func (d *deployment) cpuTime() (sum time.Duration) {
	for _, r := range d.replicas {
		sum += process.CPUTime(r.PID())
	}
	return sum
}

// awaitReplication waits until every replica of a gossiping service counts every request so far.
// It returns the CPU time from before the check that passed, which is no part of serving requests.
func (d *deployment) awaitReplication() (cpu time.Duration, err error) {
	if !d.gossips {
		return d.cpuTime(), nil
	}
	time.Sleep(flushTime) // so that the first check usually passes
	var last error
	err = process.Await(context.Background(), func() bool {
		cpu = d.cpuTime()
		last = d.checkReplication()
		return last == nil
	})
	if err != nil {
		return 0, fmt.Errorf("waiting for replication: %w: %w", err, last)
	}
	return cpu, nil
}

// checkReplication returns an error if a replica lacks a peer or some of the usage.
func (d *deployment) checkReplication() error {
	for i, r := range d.replicas {
		s, err := r.status()
		if err != nil {
			return err
		}
		refilledEach := time.Since(d.started) / (limit.Per / time.Duration(limit.Events))
		want := d.responses - int64(refilledEach)*int64(len(clients))
		if s.Used < want || s.Peers != len(d.replicas)-1 {
			return fmt.Errorf("replica %d counts %d of %d requests, and has %d peers", i, s.Used, want, s.Peers)
		}
	}
	return nil
}

// A lineup has one deployment for each of the services.
type lineup []deployment

// start starts the deployments. The caller must kill them, even after an error.
func (l *lineup) start() error {
	*l = make(lineup, len(services))
	for i, name := range services {
		if err := (*l)[i].start(name); err != nil {
			return fmt.Errorf("starting %s: %w", name, err)
		}
	}
	return nil
}

func (l *lineup) kill() {
	for _, d := range *l {
		d.kill()
	}
}
