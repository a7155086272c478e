package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/go-chi/httprate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// replicaVariable makes this program a replica. It holds a service's name, a space and an address.
const replicaVariable = "BENCH_REPLICA"

// limitOf returns a service's limit. It refills so slowly that a peer's usage shows how many requests it has learned of.
func limitOf(service string) stint.Limit {
	limit := stint.Limit{Name: "api", Events: 1_000_000, Per: 365 * 24 * time.Hour}
	if strings.HasPrefix(service, "stint-owner") {
		limit.Mode = stint.Owner
	}
	if denies(service) {
		limit.Events = 1
	}
	return limit
}

// denies reports whether a service is measured with every client over its limit.
func denies(service string) bool { return strings.HasSuffix(service, "-denied") }

// clients are the addresses that wrk forwards, from the range reserved for benchmarks.
var clients = func() (all []string) {
	for i := range 1000 {
		all = append(all, netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}).String())
	}
	return all
}()

// serveReplicaIfChild does not return in a process started by startReplica.
func serveReplicaIfChild() {
	name, addr, ok := strings.Cut(os.Getenv(replicaVariable), " ")
	if !ok {
		return
	}
	service, err := newService(name)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(addr, service))
}

var hello = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "hello\n") })

// helloWithHeaders sets headers like those of Stint's middleware.
var helloWithHeaders = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Ratelimit-Policy", `"api";q=1000000;w=31536000`)
	w.Header().Set("Ratelimit", `"api";r=999999;t=32`)
	hello(w, r)
})

// newService returns the handler of one replica.
func newService(name string) (http.Handler, error) {
	mux, limit := http.NewServeMux(), limitOf(name)
	switch name {
	case "none":
		mux.Handle("/", hello)
	case "headers":
		mux.Handle("/", helloWithHeaders)
	case "round-trip": // on the addresses that nodes would use
		peers := strings.FieldsFunc(os.Getenv("STINT_JOIN"), func(r rune) bool { return r == ',' })
		mux.Handle("/", withRoundTrip(os.Getenv("STINT_GOSSIP"), peers, helloWithHeaders))
	case "httprate", "httprate-denied":
		mux.Handle("/", httprate.LimitBy(int(limit.Events), limit.Per, forwardedAddress)(hello))
	case "stint", "stint-owner", "stint-owner-denied":
		node, err := openNode()
		if err != nil {
			return nil, err
		}
		mux.Handle("/", httplimit.Must(node, httplimit.PerClient(limit, "127.0.0.1"))(hello))
		mux.Handle("/status", statusHandler(node, limit))
	default:
		return nil, fmt.Errorf("unknown service %q", name)
	}
	return mux, nil
}

// forwardedAddress is httprate's key. Unlike httplimit, it checks neither the proxy nor the address.
func forwardedAddress(r *http.Request) (string, error) {
	return httprate.CanonicalizeIP(r.Header.Get("X-Forwarded-For")), nil
}

// openNode returns a node that is ready. Its gossip is encrypted, as the guide recommends.
func openNode() (*stint.Node, error) {
	cfg, err := stint.ConfigFromEnv()
	if err != nil {
		return nil, err
	}
	cfg.ClusterKeys = [][]byte{[]byte("a benchmark's key, not a secret.")}
	cfg.StrictTimeout = 10 * time.Second // the nodes share their cores
	node, err := stint.Open(cfg)
	if err != nil {
		return nil, err
	}
	return node, node.Ready(context.Background())
}

// A status is what a node knows, by which a measurement is checked.
type status struct {
	Peers     int   // with a session established
	Used      int64 // by all clients, on any replica
	Fallbacks int64 // decisions of a failure policy, which save their round trip
}

func statusHandler(node *stint.Node, limit stint.Limit) http.HandlerFunc {
	limiter := node.Limiter(limit)
	return func(w http.ResponseWriter, r *http.Request) {
		var s status
		for _, m := range node.Members() {
			if !m.Self && m.InSession && !m.Joining {
				s.Peers++
			}
		}
		if owner := node.Stats().Owner; owner != nil {
			for _, events := range owner.Fallbacks {
				s.Fallbacks += events
			}
		}
		for _, address := range clients {
			usage, err := limiter.Usage(r.Context(), address)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			s.Used += usage.Used
		}
		json.NewEncoder(w).Encode(s)
	}
}
