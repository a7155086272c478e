package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stint-go/stint"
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

// startReplica returns a listening replica, which the caller must kill. It connects to peers.
func startReplica(service string, peers []string) (*replica, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	addrs, err := process.FreeAddrs("127.0.0.1", 2)
	if err != nil {
		return nil, err
	}
	env := []string{replicaVariable + "=" + service + " " + addrs[0], "STINT_GOSSIP=" + addrs[1], "STINT_JOIN=" + strings.Join(peers, ","), "GOGC=100", "GOMEMLIMIT=off"}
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

// expect sends a client's request, and returns an error unless the response has the given status.
func (r *replica) expect(client string, want int) error {
	req, err := http.NewRequest(http.MethodGet, r.url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Forwarded-For", client)
	resp, err := control.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		return fmt.Errorf("client %s got status %d, want %d", client, resp.StatusCode, want)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// A deployment is the replicas of one service. Only the first receives requests.
type deployment struct {
	replicas []*replica
	limit    stint.Limit
	gossips  bool
	denies   bool
	started  time.Time
	ready    time.Time // when all replicas had joined
	allowed  int64     // requests so far
}

// start starts the replicas. The caller must kill them, even after an error.
func (d *deployment) start(service string) error {
	d.limit, d.denies = limitOf(service), denies(service)
	d.gossips, d.started = strings.HasPrefix(service, "stint"), time.Now()
	var peers []string
	for range replicaCount {
		r, err := startReplica(service, peers)
		if err != nil {
			return err
		}
		d.replicas = slices.Insert(d.replicas, 0, r) // only the newest is given all the others
		peers = append(peers, r.gossip)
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

// exhaust consumes the one event of every client, and checks that its next request gets a 429.
func (d *deployment) exhaust() error {
	for _, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
		for _, client := range clients {
			if err := d.replicas[0].expect(client, want); err != nil {
				return err
			}
		}
	}
	d.allowed += int64(len(clients))
	return nil
}

// turn loads the first replica, and returns the CPU time of all replicas per request, in microseconds.
func (d *deployment) turn(length time.Duration) (float64, error) {
	load := wrk.Run
	if d.denies {
		load = wrk.RunDenied
	}
	before := d.cpuTime()
	run, err := load(d.replicas[0].url, length, script, clients...)
	if err != nil {
		return 0, err
	}
	if !d.denies {
		d.allowed += run.Responses
	}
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
	// The first check then usually passes. Every service waits, or only Stint would pay for closing the connections.
	time.Sleep(flushTime)
	if !d.gossips {
		return d.cpuTime(), nil
	}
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

// checkReplication returns an error if a replica lacks a peer or some of the usage, or has decided without an owner.
func (d *deployment) checkReplication() error {
	asked := d.replicas
	if d.limit.Mode == stint.Owner && !d.ready.IsZero() {
		asked = asked[:1] // the others would ask the same owners again, with a round trip for each client
	}
	for i, r := range asked {
		s, err := r.status()
		if err != nil {
			return err
		}
		if s.Fallbacks > 0 {
			return fmt.Errorf("%d decisions of replica %d did not come from the owner", s.Fallbacks, i)
		}
		refilledEach := time.Since(d.started) / (d.limit.Per / time.Duration(d.limit.Events))
		want := d.allowed - int64(refilledEach)*int64(len(clients))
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
