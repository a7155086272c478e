package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
)

const (
	clientCount  = 10_000
	zipfS, zipfV = 1.1, 20

	leadIn = 110 * time.Millisecond // outlasts the default sync interval
)

// An arrival is one request of a schedule.
type arrival struct {
	at      time.Duration // from the schedule's start
	replica int
	client  int
}

// steady returns a schedule of Poisson arrivals from the usual clients. Its last request is the first one after length.
func steady(random *rand.Rand, replicas, rate int, length time.Duration) (schedule []arrival) {
	first := 0
	if rate != highRate {
		first = 2 * clientCount // other clients, because none would reach its limit at this rate
	}
	client := rand.NewZipf(random, zipfS, zipfV, clientCount-1)
	for at := time.Duration(0); at < length; {
		at += time.Duration(random.ExpFloat64() * float64(time.Second) / float64(rate))
		schedule = append(schedule, arrival{at, random.IntN(replicas), first + int(client.Uint64())})
	}
	return schedule
}

// clientsAbove returns how many clients exceed a limit per minute at the higher rate. They are the first ones.
func clientsAbove(limit int64) (n int) {
	weight := func(client int) float64 { return math.Pow(float64(zipfV+client), -zipfS) }
	var sum float64
	for client := range clientCount {
		sum += weight(client)
	}
	for 60*highRate*weight(n)/sum > float64(limit) {
		n++
	}
	return n
}

// exhaust sends requests for each of the first n clients until one is denied, as lasting traffic would have. It returns
// the number of requests.
func exhaust(targets []*target, n int) (requests int, err error) {
	const workers = 8
	var sent [workers]int
	var errs [workers]error
	var done sync.WaitGroup
	for w := range workers {
		done.Go(func() {
			for client := w; client < n && errs[w] == nil; sent[w]++ {
				if _, errs[w] = targets[sent[w]%len(targets)].get(client); errors.Is(errs[w], errDenied) {
					client, errs[w] = client+workers, nil
				}
			}
		})
	}
	done.Wait()
	for _, n := range sent {
		requests += n
	}
	return requests, errors.Join(errs[:]...)
}

// wakeUp returns one request for each replica, because a replica checks its connection to Redis after a pause.
func wakeUp(replicas int) (schedule []arrival) {
	for i := range replicas {
		schedule = append(schedule, arrival{replica: i, client: clientCount - 1 - i})
	}
	return schedule
}

// heavyCaller returns the requests of a new client, which reach each replica in turn.
func heavyCaller(replicas int) (schedule []arrival) {
	for i := range heavyRequests {
		schedule = append(schedule, arrival{time.Duration(i) * time.Second / highRate, i % replicas, clientCount})
	}
	return schedule
}

// offer sends each request at its time, however many are still waiting. It returns the latencies of the allowed ones.
func offer(targets []*target, schedule []arrival) (allowed []time.Duration, err error) {
	latencies, errs := make([]time.Duration, len(schedule)), make([]error, len(schedule))
	var requests sync.WaitGroup
	start := time.Now()
	for i, a := range schedule {
		time.Sleep(a.at - time.Since(start))
		requests.Go(func() { latencies[i], errs[i] = targets[a.replica].get(a.client) })
	}
	requests.Wait()

	for i, err := range errs {
		if err == nil {
			allowed = append(allowed, latencies[i])
		} else if !errors.Is(err, errDenied) {
			return nil, err
		}
	}
	return allowed, nil
}

var errDenied = errors.New("status 429")

// A target is the connections to one replica. An [http.Transport] would add two goroutines to each request's latency.
type target struct {
	addr string

	mu   sync.Mutex
	idle []connection
}

type connection struct {
	net.Conn
	reader *bufio.Reader
}

// get sends a client's request, and returns its latency.
func (t *target) get(client int) (time.Duration, error) {
	c, err := t.borrow()
	if err != nil {
		return 0, err
	}
	defer t.release(c)
	address := netip.AddrFrom4([4]byte{198, 18, byte(client >> 8), byte(client)}) // a range reserved for benchmarks
	request := fmt.Appendf(nil, "GET / HTTP/1.1\r\nHost: bench\r\nX-Forwarded-For: %s\r\n\r\n", address)
	c.SetDeadline(time.Now().Add(process.Patience))

	start := time.Now()
	if _, err := c.Write(request); err != nil {
		return 0, err
	}
	resp, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	latency := time.Since(start)

	switch {
	case err != nil, resp.StatusCode == http.StatusOK:
		return latency, err
	case resp.StatusCode == http.StatusTooManyRequests:
		return latency, errDenied
	}
	return latency, fmt.Errorf("status %d", resp.StatusCode)
}

func (t *target) borrow() (connection, error) {
	t.mu.Lock()
	if last := len(t.idle) - 1; last >= 0 {
		defer t.mu.Unlock()
		c := t.idle[last]
		t.idle = t.idle[:last]
		return c, nil
	}
	t.mu.Unlock()
	conn, err := net.Dial("tcp", t.addr)
	return connection{conn, bufio.NewReader(conn)}, err
}

func (t *target) release(c connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idle = append(t.idle, c)
}

// close closes the connections. No request may be in progress.
func (t *target) close() {
	for _, c := range t.idle {
		c.Close()
	}
}
