package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/sampletest"
	"github.com/stint-go/stint/stinttest"
)

func TestDefaultKeepsWithinTheAPIsLimit(t *testing.T) {
	limit, err := stint.ParseLimit(defaultLimit)
	if err != nil {
		t.Fatal(err)
	}
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	sampletest.EachVendor(t, 10, time.Second, func(t *testing.T, vendor *sampletest.Vendor) {
		http.DefaultTransport = vendor
		nodetest.Run(t, func(r *nodetest.Rig) {
			var clients []*http.Client
			for _, node := range r.Cluster(3) {
				clients = append(clients, caller(node, limit))
			}
			vendor.Overload(r.T, 10, 1, func(ctx context.Context, i int) { call(ctx, clients[i%3], "http://partner.test/") })
		})
	})
}

// A request that cannot be sent before its deadline fails immediately.
func TestOutboundInTime(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	start := time.Now()
	if err := run(ctx, stint.Config{}, "1/h", server.URL, 2); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		t.Errorf("%v after %v, want a deadline that is not waited for", err, time.Since(start))
	}
}

// A 403 with Retry-After, as GitHub sends it, is retried.
func TestOutboundWaitsAfter403(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	if err := run(t.Context(), stint.Config{}, defaultLimit, server.URL, 1); err != nil || requests.Load() != 2 {
		t.Errorf("got %v after %d requests, want success after 2", err, requests.Load())
	}
}

// During a long penalty, calls fail at once and do not reach the server.
func TestOutboundDuringPenalty(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "2400")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer server.Close()
	client := caller(stinttest.Node(t), stint.PerSecond(5))
	if err := call(t.Context(), client, server.URL); err == nil {
		t.Fatal("the denied call succeeded")
	}
	err := call(t.Context(), client, server.URL)
	if _, paused := errors.AsType[*stint.WaitError](err); !paused {
		t.Errorf("got %v, want a WaitError", err)
	}
}
