// Command service is a web service with an embedded Stint node. All its instances enforce one
// shared limit. Run each command in its own terminal:
//
//	go run ./service -http :8081 -gossip 127.0.0.1:7001 -join 127.0.0.1:7002
//	go run ./service -http :8082 -gossip 127.0.0.1:7002 -join 127.0.0.1:7001
//	for i in $(seq 30); do curl -s -o /dev/null -w '%{http_code} ' localhost:808$((1 + i % 2))/; done
//
// Without -gossip and -join, the STINT_ variables configure the node. The files in deploy/embedded
// run it that way on Kubernetes and Nomad. If it gossips beyond loopback, set TRUSTED_PROXIES to your
// load balancer's networks, such as 10.0.0.0/8, or to none if clients connect directly.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/metrics"
)

// shutdownTimeout leaves Close time to hand the counts to a new replica, and fits in a grace period of 60 s.
const shutdownTimeout = 50 * time.Second

func main() {
	addr := flag.String("http", ":8080", "HTTP listen address")
	gossip := flag.String("gossip", "", "listen address for cluster traffic (default $STINT_GOSSIP, or a standalone node)")
	join := flag.String("join", "", "address of another node (default $STINT_JOIN)")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *addr, *gossip, *join); err != nil {
		slog.Error("service", "err", err)
		os.Exit(1)
	}
}

// run serves until ctx ends, then shuts down gracefully. It calls Open and Close instead of Start and
// Stop, to answer probes while the node copies the counts, and to give a peer longer to copy them.
func run(ctx context.Context, addr, gossip, join string) error {
	cfg, err := stint.ConfigFromEnv()
	if err != nil {
		return err
	}
	cfg.Logger = slog.Default()
	cfg.Bind = cmp.Or(gossip, cfg.Bind)
	if join != "" {
		cfg.Join = []string{join}
	}
	node, err := stint.Open(cfg)
	if err != nil {
		return err
	}
	handler, err := service(node)
	if err != nil {
		return errors.Join(err, node.Close(context.Background()))
	}
	server := &http.Server{Addr: addr, Handler: handler, ReadHeaderTimeout: 5 * time.Second}
	slog.Info("serving", "http", addr, "gossip", node.Addr())
	serveErr := make(chan error, 1)
	go func() { serveErr <- server.ListenAndServe() }()
	select {
	case err = <-serveErr:
	case <-ctx.Done():
	}
	shutdown, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	drain, endDrain := context.WithTimeout(shutdown, 10*time.Second) // a stream must not use up the time of Close
	defer endDrain()
	// Stop the server first, so that the node replicates the usage of the last requests.
	return errors.Join(err, server.Shutdown(drain), node.Close(shutdown))
}

// service returns the routes: a greeting limited to an average of ten requests per minute for each client,
// a report with a daily quota for each customer, metrics, and probes.
func service(node *stint.Node) (http.Handler, error) {
	limit, err := httplimit.New(node, httplimit.PerClient(stint.PerMinute(10).WithName("greetings"), os.Getenv("TRUSTED_PROXIES")))
	if err != nil {
		return nil, fmt.Errorf("TRUSTED_PROXIES: %w", err)
	}
	quota := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerDay(100).WithName("reports").WithAlgorithm(stint.SlidingLog),
		Key:   httplimit.Header("X-Customer"), // set by a gateway that authenticates the caller
	}}})
	registry := prometheus.NewRegistry()
	if err := registry.Register(metrics.New(node, nil)); err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", limit(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "hello")
	})))
	mux.Handle("GET /report", quota(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "your report")
	})))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Millisecond)
		defer cancel()
		if err := node.Ready(ctx); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return mux, nil
}
