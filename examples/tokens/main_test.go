package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// start runs three gateways and returns a function that sends a prompt to one of them.
func start(r *nodetest.Rig, find func(string) (customer, bool), m model) func(i int, apiKey, prompt string) *httptest.ResponseRecorder {
	var gateways []http.Handler
	for _, node := range r.Cluster(3) {
		h, err := gateway(node, find, m)
		if err != nil {
			r.Fatal(err)
		}
		gateways = append(gateways, h)
	}
	r.Sync()
	return func(i int, apiKey, prompt string) *httptest.ResponseRecorder {
		w, req := httptest.NewRecorder(), httptest.NewRequest("POST", "/", strings.NewReader(prompt))
		req.Header.Set("Authorization", "Bearer "+apiKey)
		gateways[i%3].ServeHTTP(w, req)
		r.Sync()
		return w
	}
}

func TestTokenBudget(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		c := customer{id: "acme", billingDay: 17}
		ask := start(r, func(string) (customer, bool) { return c, true }, func(ctx context.Context, prompt string) (string, int64, error) {
			if prompt == "" {
				return "", 0, errors.New("empty prompt")
			}
			return parrot(ctx, prompt)
		})
		tokens, _ := r.Nodes[0].Limit("tokens")
		for i, step := range []struct {
			name         string
			plan         plan
			size, status int
			left         int64
			policy       string
		}{
			{"below the estimate", free, 100, 200, 900, "q=1000;"},
			{"the model fails", free, 0, 502, 900, "q=1000;"},
			{"oversized prompt", free, maxPrompt + 1, 400, 900, "q=1000;"},
			{"above the estimate", free, 600, 200, 300, "q=1000;"},
			{"too little left", free, 1, 429, 300, "q=1000;"},
			{"an upgrade keeps usage", pro, 300, 200, 99_000, "q=100000;"},
			{"so does a downgrade", free, 1, 429, 0, "q=1000;"},
		} {
			c.plan = step.plan
			w := ask(i, "key", strings.Repeat("x", step.size))
			if w.Code != step.status || !strings.Contains(w.Header().Get("RateLimit-Policy"), step.policy) {
				r.Errorf("%s: got %d %v, want %d with %s", step.name, w.Code, w.Header(), step.status, step.policy)
			}
			r.CheckRemaining(step.left, c.id, tokens, r.Nodes...)
		}
		if renews := time.Now().Add(r.Nodes[1].Peek(c.id, tokens).RetryAfter).Round(time.Hour).UTC(); renews.Day() != 17 {
			r.Errorf("the budget renews on %v, want the 17th", renews)
		}
	})
}

func TestConcurrencyCap(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		ask := start(r, findCustomer, func(ctx context.Context, prompt string) (string, int64, error) {
			time.Sleep(time.Second)
			return parrot(ctx, prompt)
		})
		for apiKey, want := range map[string]int64{"free-key": 1, "pro-key": 2, "wrong-key": 0} {
			for round := range 2 { // the second needs the slots back
				var served atomic.Int64
				var wg sync.WaitGroup
				for i := range 9 {
					wg.Go(func() {
						if ask(i, apiKey, "hello").Code == http.StatusOK {
							served.Add(1)
						}
					})
				}
				if wg.Wait(); served.Load() != want {
					r.Errorf("%s, round %d: served %d of 9 parallel requests, want %d", apiKey, round, served.Load(), want)
				}
			}
		}
	})
}
