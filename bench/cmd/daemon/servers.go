package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/internal/api"
)

// baselineVariable makes this program the baseline server. It holds an address, a space and the response.
const baselineVariable = "BENCH_BASELINE"

// serveBaselineIfChild does not return in a process started by startBaseline.
func serveBaselineIfChild() {
	addr, text, ok := strings.Cut(os.Getenv(baselineVariable), " ")
	if !ok {
		return
	}
	response := []byte(text)
	log.Fatal(http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Write(response)
	})))
}

// servers are the processes of one comparison.
type servers []*process.Server

func (s *servers) start(ready func() bool, env []string, program string, args ...string) error {
	server, err := process.Start(env, program, args...)
	if err != nil {
		return err
	}
	*s = append(*s, server)
	if err := process.Await(context.Background(), ready); err != nil {
		return fmt.Errorf("starting %s: %w: %s", program, err, &server.Said)
	}
	return nil
}

func (s *servers) kill() {
	for _, server := range *s {
		server.Kill()
	}
}

// startBaseline starts a server that sends response to every request.
func (s *servers) startBaseline(response string) (url string, err error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	addrs, err := process.FreeAddrs("127.0.0.1", 1)
	if err != nil {
		return "", err
	}
	url = "http://" + addrs[0]
	ready := func() bool { _, err := post(url, ""); return err == nil }
	return url, s.start(ready, []string{baselineVariable + "=" + addrs[0] + " " + response}, program)
}

// startDaemons starts a cluster of two, with limits that deny nothing, and returns the URL of one.
func (s *servers) startDaemons() (url string, err error) {
	program, err := process.Tool("stint")
	if err != nil {
		return "", err
	}
	addrs, err := process.FreeAddrs("127.0.0.1", 4)
	if err != nil {
		return "", err
	}
	gossip := addrs[2:]
	for i := range gossip {
		url = "http://" + addrs[i]
		ready := func() bool { stats, err := readStats(url); return err == nil && (i == 0 || gossiping(stats)) }
		args := []string{"serve", "--name", fmt.Sprint("n", i), "--http", addrs[i], "--gossip", gossip[i],
			"--limit", "api=1000000/s", "--limit", "web=1000000/s"}
		if i > 0 {
			args = append(args, "--join", gossip[0])
		}
		if err := s.start(ready, nil, program, args...); err != nil {
			return "", err
		}
	}
	return url, nil
}

var client = http.Client{Timeout: process.Patience}

// post returns the response of /v1/take, whose status must be 200.
func post(url, body string) (string, error) {
	resp, err := client.Post(url+"/v1/take", "application/json", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	return string(text), err
}

func readStats(url string) (*api.Stats, error) {
	resp, err := client.Get(url + "/v1/stats")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	stats := new(api.Stats)
	return stats, json.NewDecoder(resp.Body).Decode(stats)
}

func gossiping(s *api.Stats) bool { return !s.Joining && len(s.Peers) == 1 && s.Peers[0].InSession }

func allowed(s *api.Stats) (events int64) {
	for _, l := range s.Limits {
		events += int64(l.Allowed)
	}
	return events
}
