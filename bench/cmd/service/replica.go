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
	"github.com/stint-go/stint/bench/internal/cluster"
	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/httplimit"
)

// replicaVariable makes this program a replica.
const replicaVariable = "BENCH_REPLICA"

// serveReplicaIfChild does not return in a process of a [replicaService].
func serveReplicaIfChild() {
	if os.Getenv(replicaVariable) != "" {
		log.Fatal(serveReplica(os.Getenv("ADDR")))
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
		json.NewEncoder(w).Encode(cluster.StatusOf(node))
	}
}

// replicaService returns the guide's service, whose replicas are processes of this program.
func replicaService(env ...string) cluster.Service {
	return cluster.Service{Program: os.Args[0], Env: append(env, replicaVariable+"=1"), Gossips: true}
}

var control = http.Client{Timeout: process.Patience}

// call runs a command on a replica.
func call(r *cluster.Replica, path string, argument any) (s cluster.Status, err error) {
	body, err := json.Marshal(argument)
	if err != nil {
		return s, err
	}
	resp, err := control.Post("http://"+r.Addr+path, "application/json", bytes.NewReader(body))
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

func awaitAge(r *cluster.Replica, age time.Duration) { time.Sleep(age - time.Since(r.ReadyAt)) }

// startCluster returns replicas that the caller must kill, even after an error.
func startCluster() (cluster.Replicas, error) {
	c, err := replicaService().StartAll(clusterSize)
	if err != nil {
		return c, err
	}
	return c, await(c, func(cluster.Status) bool { return true })
}

// await returns once every replica's updates are acknowledged and its status satisfies done.
func await(c cluster.Replicas, done func(cluster.Status) bool) error {
	return parallel(len(c), func(i int) error {
		var last cluster.Status
		err := process.Await(context.Background(), func() bool {
			last, _ = call(c[i], "/status", nil) // zero after an error
			return last.CurrentPeers == len(c)-1 && done(last)
		})
		if err != nil {
			return fmt.Errorf("waiting for a replica: %w; status: %+v; output: %s", err, last, &c[i].Said)
		}
		return nil
	})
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
