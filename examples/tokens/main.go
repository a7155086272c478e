// Command tokens is a streaming gateway to an OpenAI-compatible API. Each customer's plan sets
// requests and tokens per minute, a monthly budget and a cap on streams, which all replicas enforce
// together. docs/costs.md explains it, and limits.go has the limits.
//
//	go run ./tokens &
//	curl -N 127.0.0.1:8080/v1/chat/completions -H 'Authorization: Bearer free-key' \
//	  -d '{"model":"large","stream":true,"messages":[{"role":"user","content":"Hello"}]}'
//	curl 127.0.0.1:8080/v1/usage -H 'Authorization: Bearer free-key'
//
// It reads the STINT_ variables, and these:
//
//	ADDR            the address for customers (default 127.0.0.1:8080)
//	PROVIDER_URL    the API's base URL, which usually ends in /v1 (default: a built-in stand-in)
//	PROVIDER_KEY    your key for that API
//	INTERNAL_ADDR   the address of the status page (default: none)
//	ADMIN_PASSWORD  the password of that page
package main

import (
	"cmp"
	"context"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/statuspage"
)

// drainTime is how long open calls may go on after SIGTERM. The platform's grace period must also
// leave time for [stint.Node.Stop].
const drainTime = 10 * time.Second

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	api := provider{url: os.Getenv("PROVIDER_URL"), key: os.Getenv("PROVIDER_KEY")}
	if api.url == "" {
		local := httptest.NewServer(http.HandlerFunc(standIn))
		defer local.Close()
		api.url = local.URL
	}
	node, err := stint.Start(ctx) // joins its peers if STINT_GOSSIP and STINT_JOIN are set
	if err != nil {
		return err
	}
	defer node.Stop()
	api.transport = providerTransport(node, http.DefaultTransport)

	failed := make(chan error, 2)
	if addr := os.Getenv("INTERNAL_ADDR"); addr != "" {
		page, err := statuspage.HandlerWithPassword(node, os.Getenv("ADMIN_PASSWORD"), statuspage.Options{})
		if err != nil {
			return err
		}
		mux := http.NewServeMux()
		mux.Handle("/debug/stint/", page)
		internal := &http.Server{Addr: addr, Handler: mux, ReadHeaderTimeout: 10 * time.Second}
		defer internal.Close()
		go func() { failed <- internal.ListenAndServe() }()
	}
	server := &http.Server{
		Addr:              cmp.Or(os.Getenv("ADDR"), "127.0.0.1:8080"),
		Handler:           gateway(node, &demoAccounts{}, api),
		ReadHeaderTimeout: 10 * time.Second,
	}
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	shutDown(server)
	return err
}

// shutDown ends all streams. Call it before the node stops.
func shutDown(server *http.Server) {
	drain, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	server.Shutdown(drain) // waits for open streams, but does not end them
	server.Close()         // ends the rest, or they would run on uncounted while the node stops
}
