// Command service is a web service with an embedded Stint node. All its instances enforce one
// shared limit. Run each command in its own terminal:
//
//	go run ./service -http :8081 -gossip 127.0.0.1:7001
//	go run ./service -http :8082 -gossip 127.0.0.1:7002 -join 127.0.0.1:7001
//	for i in $(seq 30); do curl -s -o /dev/null -w '%{http_code} ' localhost:808$((1 + i % 2))/; done
package main

import (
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

func main() {
	addr := flag.String("http", ":8080", "HTTP listen address")
	gossip := flag.String("gossip", "", "listen address for cluster traffic; empty for a standalone node")
	join := flag.String("join", "", "address of another node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *addr, *gossip, *join); err != nil {
		slog.Error("service", "err", err)
		os.Exit(1)
	}
}

// run serves until ctx ends, then shuts down gracefully.
func run(ctx context.Context, addr, gossip, join string) error {
	cfg := stint.Config{Bind: gossip, Logger: slog.Default()}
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
	slog.Info("serving", "http", addr)
	serveErr := make(chan error, 1)
	go func() { serveErr <- server.ListenAndServe() }()
	select {
	case err = <-serveErr:
	case <-ctx.Done():
	}
	shutdown, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	// Stop the server first, so that the node replicates the usage of the last requests.
	return errors.Join(err, server.Shutdown(shutdown), node.Close(shutdown))
}

// service returns the routes: a greeting limited to ten requests per minute for each client,
// metrics, and a readiness probe.
func service(node *stint.Node) (http.Handler, error) {
	limit, err := httplimit.New(node, httplimit.Options{
		Rules: []httplimit.Rule{{Limit: stint.PerMinute(10).WithName("greetings")}}, // by address
	})
	if err != nil {
		return nil, err
	}
	registry := prometheus.NewRegistry()
	if err := registry.Register(metrics.New(node, nil)); err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", limit(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "hello")
	})))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Millisecond)
		defer cancel()
		if err := node.Ready(ctx); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return mux, nil
}
