package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/httplimit"
)

// replicaVariable makes this program a replica. It holds the address of its HTTP server.
const replicaVariable = "BENCH_REPLICA"

// serveReplicaIfChild does not return in a process started by startReplica.
func serveReplicaIfChild() {
	if addr := os.Getenv(replicaVariable); addr != "" {
		log.Fatal(serveReplica(addr))
	}
}

// serveReplica listens only once its node is ready.
func serveReplica(addr string) error {
	cfg, err := stint.ConfigFromEnv()
	if err != nil {
		return err
	}
	cfg.ClusterKeys = clusterKeys
	node, err := stint.Open(cfg)
	if err != nil {
		return err
	}
	service, err := guideService(node)
	if err != nil {
		return err
	}
	quota, err := limited(node, httplimit.Rule{Limit: freeLimit, Key: byUser, Rate: planOf})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	if err := mountModes(mux, node); err != nil {
		return err
	}
	mux.Handle("/status", command(node, func(any) error { return nil }))
	mux.Handle(string(planRuleOnly), command(node, func(a arrivals) error { return a.send(quota) }))
	mux.Handle(string(allRules), command(node, func(a arrivals) error { return a.send(service) }))
	mux.Handle("/keys", command(node, func(keys int) error { return addKeys(node, keys) }))
	mux.Handle("/close", command(node, func(any) error { return node.Close(context.Background()) }))
	if err := node.Ready(context.Background()); err != nil {
		return err
	}
	return http.ListenAndServe(addr, mux)
}

// command returns a handler that passes its JSON body to run, and responds with the node's status.
func command[T any](node *stint.Node, run func(T) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var argument T
		err := json.NewDecoder(r.Body).Decode(&argument)
		if err == nil {
			err = run(argument)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		json.NewEncoder(w).Encode(statusOf(node))
	}
}

// A replica is the guide's service in a process of its own.
type replica struct {
	*process.Server
	url, gossip string
	readyAt     time.Time
}

// startReplica returns a ready replica, which the caller must kill. The first one's seed is empty.
func startReplica(seed string, env ...string) (*replica, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	addrs, err := process.FreeAddrs("127.0.0.1", 2)
	if err != nil {
		return nil, err
	}
	env = append(env, replicaVariable+"="+addrs[0], "STINT_GOSSIP="+addrs[1], "STINT_JOIN="+seed, "GOGC=100", "GOMEMLIMIT=off")
	server, err := process.Start(env, program)
	if err != nil {
		return nil, err
	}
	r := &replica{Server: server, url: "http://" + addrs[0], gossip: addrs[1]}
	if err := r.await(func(status) bool { return true }); err != nil {
		r.Kill()
		return nil, err
	}
	r.readyAt = time.Now()
	return r, nil
}

var control = http.Client{Timeout: process.Patience}

// call runs a command on the replica.
func (r *replica) call(path string, argument any) (s status, err error) {
	body, err := json.Marshal(argument)
	if err != nil {
		return s, err
	}
	resp, err := control.Post(r.url+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(resp.Body)
		return s, fmt.Errorf("%s: %s", path, text)
	}
	err = json.NewDecoder(resp.Body).Decode(&s)
	return s, err
}

func (r *replica) await(done func(status) bool) error {
	var last status
	err := process.Await(context.Background(), func() bool {
		var err error
		last, err = r.call("/status", nil)
		return err == nil && done(last)
	})
	if err != nil {
		return fmt.Errorf("waiting for a replica: %w; status: %+v; output: %s", err, last, &r.Said)
	}
	return nil
}

func (r *replica) awaitAge(age time.Duration) { time.Sleep(age - time.Since(r.readyAt)) }

// A cluster is replicas that gossip.
type cluster []*replica

// startCluster returns a cluster that the caller must kill, even after an error.
func startCluster() (cluster, error) {
	var c cluster
	seed := ""
	for range clusterSize {
		r, err := startReplica(seed)
		if err != nil {
			return c, err
		}
		c, seed = append(c, r), r.gossip
	}
	return c, c.await(func(status) bool { return true })
}

// await returns once every replica's updates are acknowledged and its status satisfies done.
func (c cluster) await(done func(status) bool) error {
	return parallel(len(c), func(i int) error {
		return c[i].await(func(s status) bool { return s.CurrentPeers == len(c)-1 && done(s) })
	})
}

func (c cluster) kill() {
	for _, r := range c {
		r.Kill()
	}
}

// parallel calls f with each number below n at once.
func parallel(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
