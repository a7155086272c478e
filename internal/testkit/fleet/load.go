//go:build unix

package fleet

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/arrivals"
)

// responseTimeout is how long clients wait for a response. It exceeds any pause that tests inject, so
// that the outcome of a take is known.
const responseTimeout = 90 * time.Second

// A Load runs clients against nodes. Each client repeatedly takes one event of a random key, waits
// for the response and records it in the history. Some requests may instead refund an event, or
// hold two and settle for one.
type Load struct {
	History *History
	Keys    []int   // indices in the history's
	Rate    float64 // takes per second and node, if responses keep up
	Clients int     // at each node; 0: 1
	Back    float64 // share of requests that refund; there must be usage to refund
	Hold    float64 // share that hold and settle
	Seed    uint64

	mu sync.Mutex
	at map[*Node]*clientGroup
}

// clientGroup is the clients of one node.
type clientGroup struct {
	stop chan struct{}
	done sync.WaitGroup
}

// Attach starts clients for the nodes that have none.
func (l *Load) Attach(nodes ...*Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.at == nil {
		l.at = make(map[*Node]*clientGroup)
	}
	for _, n := range nodes {
		if l.at[n] != nil {
			continue
		}
		c := &clientGroup{stop: make(chan struct{})}
		l.at[n] = c
		clients := max(l.Clients, 1)
		for i := range clients {
			chance := rand.New(rand.NewPCG(l.Seed, uint64(n.ID)<<32|uint64(i)))
			gap := time.Duration(float64(clients) / l.Rate * float64(time.Second))
			c.done.Go(func() { l.client(n, c.stop, chance, gap) })
		}
	}
}

// Detach stops the clients of nodes after their pending responses arrive.
func (l *Load) Detach(nodes ...*Node) {
	var clientGroups []*clientGroup
	l.mu.Lock()
	for _, n := range nodes {
		if c := l.at[n]; c != nil {
			clientGroups = append(clientGroups, c)
			delete(l.at, n)
			close(c.stop)
		}
	}
	l.mu.Unlock()
	for _, c := range clientGroups {
		c.done.Wait()
	}
}

// Stop stops all clients after their pending responses arrive.
func (l *Load) Stop() {
	l.mu.Lock()
	var nodes []*Node
	for n := range l.at {
		nodes = append(nodes, n)
	}
	l.mu.Unlock()
	l.Detach(nodes...)
}

func (l *Load) client(n *Node, stop <-chan struct{}, chance *rand.Rand, gap time.Duration) {
	tick := time.NewTicker(gap)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		key, share := l.Keys[chance.IntN(len(l.Keys))], chance.Float64()
		var got Outcome
		switch {
		case share < l.Back:
			got = l.GiveBack(n, key)
		case share < l.Back+l.Hold:
			got = l.HoldAndSettle(n, key)
		default:
			got = l.Take(n, key, 1)
		}
		if got == Unsent && !n.Running() {
			return
		}
	}
}

// Take takes events of a key at a node and enters that.
func (l *Load) Take(n *Node, key int, events int64) Outcome {
	s := l.spend(n, key, events)
	var into struct{}
	l.request(n, "/v1/take", map[string]any{"n": events}, &s, &into)
	l.History.Enter(s)
	return s.Outcome
}

// GiveBack refunds one event and records it.
func (l *Load) GiveBack(n *Node, key int) Outcome {
	s := l.spend(n, key, -1)
	var into struct{ Returned int64 }
	l.request(n, "/v1/return", map[string]any{"n": 1}, &s, &into)
	if s.Outcome == Admitted {
		s.N = -into.Returned
	}
	l.History.Enter(s)
	return s.Outcome
}

// HoldTTL is how long a hold stands whose settlement was lost.
const HoldTTL = 10 * time.Second

// HoldAndSettle holds two events, settles for one and enters that.
func (l *Load) HoldAndSettle(n *Node, key int) Outcome {
	s := l.spend(n, key, 1)
	var into struct{ Hold string }
	l.request(n, "/v1/hold", map[string]any{"n": 2, "ttl": HoldTTL.Seconds()}, &s, &into)
	switch s.Outcome {
	case Admitted:
		l.settle(n, into.Hold, &s)
	case Unknown:
		s.N = 0 // it may be there, and then expires
	}
	l.History.Enter(s)
	return s.Outcome
}

func (l *Load) settle(n *Node, hold string, s *Spend) {
	var into struct{}
	body, _ := json.Marshal(map[string]any{"hold": hold, "n": 1}) // always encodes
	l.post(n, "/v1/settle", body, s, &into)
}

func (l *Load) spend(n *Node, key int, events int64) Spend {
	return Spend{Node: n.ID, Key: int32(key), N: events, Asked: time.Now().UnixNano()}
}

// request sends a request for a key.
func (l *Load) request(n *Node, path string, body map[string]any, s *Spend, into any) {
	k := l.History.Keys[s.Key]
	body["limit"], body["key"] = k.Limit, k.Key
	text, _ := json.Marshal(body) // always encodes
	l.post(n, path, text, s, into)
}

// post sends a request and records its outcome.
func (l *Load) post(n *Node, path string, body []byte, s *Spend, into any) {
	resp, err := n.client.Post("http://"+n.HTTP+path, "application/json", bytes.NewReader(body))
	if err == nil {
		err = json.NewDecoder(resp.Body).Decode(into)
		io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
	s.Answered = time.Now().UnixNano()
	s.From, s.To = s.Asked, s.Answered
	dialled := (*net.OpError)(nil)
	switch {
	case errors.As(err, &dialled) && dialled.Op == "dial":
		s.Outcome = Unsent
	case err != nil:
		s.Outcome = Unknown
	case resp.StatusCode == http.StatusOK:
		s.Outcome = Admitted
	case resp.StatusCode == http.StatusTooManyRequests:
		s.Outcome = Refused
	case resp.StatusCode == http.StatusServiceUnavailable: // it has done nothing
		s.Outcome, err = Unsent, fmt.Errorf("%s: status %s", path, resp.Status)
	default:
		s.Outcome, err = Unknown, fmt.Errorf("%s: status %s", path, resp.Status)
	}
	s.Fault = err
	if err == nil {
		if from, to, ok := arrivals.Stamps(resp.Header.Get(api.DecidedAt)); ok {
			s.From, s.To = from, to
		}
	}
}
