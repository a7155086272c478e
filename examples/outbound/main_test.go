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
	"github.com/stint-go/stint/stinttest"
)

// A server that allows 50 requests per second with a burst of 20 never has to deny one.
func TestOutbound(t *testing.T) {
	theirs, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close(context.Background())
	allowed := stint.PerSecond(50).WithBurst(20)
	var asked, refused atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1); !theirs.Allow("us", allowed).OK {
			refused.Add(1)
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()
	// Stay a little below the server's limit, to allow for clock and latency differences.
	if err := run(t.Context(), stint.Config{}, "40/s burst=10", server.URL, 30); err != nil {
		t.Fatal(err)
	}
	if asked.Load() != 30 || refused.Load() != 0 {
		t.Errorf("asked %d times, refused %d, want 30 and none", asked.Load(), refused.Load())
	}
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
