package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
)

// processes are stint serve on loopback, asked over HTTP: what that costs them is in their
// share of a core.
type processes struct {
	nodes  []daemon
	client http.Client
	asking sync.WaitGroup
}

type daemon struct {
	*process.Server
	url string
}

// openProcesses returns what starts processes and waits until all have met.
func openProcesses(size int) func() (cluster, error) {
	return func() (cluster, error) {
		c := &processes{client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}, Timeout: process.Patience}}
		program, err := process.Tool("stint")
		if err != nil {
			return c, err
		}
		addrs, err := process.FreeAddrs("127.0.0.1", 2*size)
		if err != nil {
			return c, err
		}
		for i := range size {
			args := []string{"serve", "--name", fmt.Sprint("n", i), "--http", addrs[i], "--gossip", addrs[size+i]}
			if i > 0 {
				args = append(args, "--join", addrs[size])
			}
			for name, l := range limits {
				args = append(args, "--limit", name+"="+l.WithName("").String())
			}
			s, err := process.Start(nil, program, args...)
			if err != nil {
				return c, err
			}
			c.nodes = append(c.nodes, daemon{s, "http://" + addrs[i]})
		}
		return c, process.Await(context.Background(), c.met)
	}
}

func (c *processes) met() bool {
	for _, n := range c.nodes {
		if s, err := c.stats(n); err != nil || s.Nodes != len(c.nodes) || !s.inSession() {
			return false
		}
	}
	return true
}

// take asks and does not wait for the answer.
func (c *processes) take(node int, limit string, keys []string) {
	if len(keys) == 0 {
		return
	}
	type ask struct {
		Limit string `json:"limit"`
		Key   string `json:"key"`
	}
	takes := make([]ask, len(keys))
	for i, key := range keys {
		takes[i] = ask{limit, key}
	}
	body, err := json.Marshal(map[string]any{"takes": takes})
	if err != nil {
		panic(err) // they are strings
	}
	c.asking.Go(func() {
		resp, err := c.client.Post(c.nodes[node].url+"/v1/batch", "application/json", bytes.NewReader(body))
		if err == nil { // else a busy machine is asked less
			io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
	})
}

// stats are those of GET /v1/stats that are looked at here.
type stats struct {
	Nodes         int
	Applied, Lost int64
	Limits        []struct{ Excess int64 }
	Peers         []struct {
		InSession bool    `json:"in_session"`
		Lag       float64 `json:"lag_ms"`
		LagMax    float64 `json:"lag_max_ms"`
		BytesOut  int64   `json:"bytes_out"`
	}
}

func (s *stats) inSession() bool {
	for _, p := range s.Peers {
		if !p.InSession {
			return false
		}
	}
	return true
}

func (c *processes) stats(n daemon) (s stats, err error) {
	resp, err := c.client.Get(n.url + "/v1/stats")
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	return s, json.NewDecoder(resp.Body).Decode(&s)
}

func (c *processes) look() (v view, err error) {
	for _, n := range c.nodes {
		v.cpu += process.CPUTime(n.PID())
		s, err := c.stats(n)
		if err != nil {
			return v, fmt.Errorf("%w: stint serve output: %s", err, &n.Said)
		}
		for _, p := range s.Peers {
			v.sent += p.BytesOut
			v.lag += time.Duration(p.Lag * float64(time.Millisecond))
		}
		for _, l := range s.Limits {
			v.excess = max(v.excess, l.Excess)
		}
	}
	return v, nil
}

func (c *processes) close() {
	c.asking.Wait()
	for _, n := range c.nodes {
		n.Kill()
	}
}
