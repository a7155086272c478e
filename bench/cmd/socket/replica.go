package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/go-chi/httprate"
	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/cluster"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/strict"
)

const (
	// replicaVariable makes this program a replica. It holds a service's name.
	replicaVariable = "BENCH_REPLICA"
	redisVariable   = "BENCH_REDIS" // the address of its Redis

	smallLimit, largeLimit = 100, 1000 // per minute
)

// limitOf returns a service's limit per minute. The services "shared" and "owner" name no mode, so the size selects it.
func limitOf(service string) int64 {
	if service == "shared" {
		return largeLimit
	}
	return smallLimit
}

func gossips(service string) bool   { return service == "shared" || service == "owner" }
func usesRedis(service string) bool { return service == rival || service == "strict" }

// serveReplicaIfChild does not return in a process started by [deployment.start].
func serveReplicaIfChild() {
	name := os.Getenv(replicaVariable)
	if name == "" {
		return
	}
	service, err := newService(name, os.Getenv(redisVariable))
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(os.Getenv("ADDR"), service))
}

var hello = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "hello\n") })

// newService returns the handler of one replica.
func newService(name, redisAddr string) (http.Handler, error) {
	mux, currentStatus := http.NewServeMux(), func() cluster.Status { return cluster.Status{} }
	switch name {
	case baseline:
		mux.Handle("/", hello)
	case "httprate":
		mux.Handle("/", httprate.LimitBy(smallLimit, time.Minute, forwardedAddress)(hello))
	case rival:
		mux.Handle("/", withRedisRate(redisAddr, hello))
	case "shared", "owner", "strict":
		node, err := openNode(redisAddr)
		if err != nil {
			return nil, err
		}
		limit := stint.PerMinute(limitOf(name)).WithName("api")
		if name == "strict" {
			limit = limit.WithMode(stint.Strict)
		}
		mux.Handle("/", httplimit.Must(node, httplimit.PerClient(limit, "127.0.0.1"))(hello))
		currentStatus = func() cluster.Status { return cluster.StatusOf(node) }
	default:
		return nil, fmt.Errorf("unknown service %q", name)
	}
	mux.HandleFunc("/status", func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(currentStatus()) })
	return mux, nil
}

// forwardedAddress is the rivals' key. Unlike httplimit, it checks neither the proxy nor the address.
func forwardedAddress(r *http.Request) (string, error) {
	return httprate.CanonicalizeIP(r.Header.Get("X-Forwarded-For")), nil
}

// withRedisRate is the middleware that redis_rate leaves to its users.
func withRedisRate(addr string, next http.Handler) http.HandlerFunc {
	limiter := redis_rate.NewLimiter(redis.NewClient(&redis.Options{Addr: addr}))
	return func(w http.ResponseWriter, r *http.Request) {
		key, _ := forwardedAddress(r)
		res, err := limiter.Allow(r.Context(), key, redis_rate.PerMinute(smallLimit))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("X-RateLimit-Limit", strconv.Itoa(smallLimit))
		w.Header().Set("X-RateLimit-Remaining", strconv.Itoa(res.Remaining))
		w.Header().Set("X-RateLimit-Reset", strconv.FormatInt(time.Now().Add(res.ResetAfter).Unix(), 10))
		if res.Allowed == 0 {
			http.Error(w, "too many requests", http.StatusTooManyRequests)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// openNode returns a node that is ready. It uses Redis if redisAddr is set, and otherwise encrypted gossip.
func openNode(redisAddr string) (*stint.Node, error) {
	cfg, err := stint.ConfigFromEnv()
	if err != nil {
		return nil, err
	}
	if redisAddr == "" {
		cfg.ClusterKeys = [][]byte{[]byte("a benchmark's key, not a secret.")}
	} else if cfg.Strict, err = strict.Open("redis://"+redisAddr, nil); err != nil {
		return nil, err
	}
	node, err := stint.Open(cfg)
	if err != nil {
		return nil, err
	}
	return node, node.Ready(context.Background())
}
