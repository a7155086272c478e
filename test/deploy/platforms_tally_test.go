//go:build linux

package deploy_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	quota         = 100 // of GET /report in examples/service
	customers     = 80
	requestPause  = 50 * time.Millisecond
	stepRequests  = 5 // between two looks at the platform
	deployTimeout = 3 * time.Minute
)

// A tally sends requests for each customer in turn, and counts those that were allowed. A
// customer's requests are seconds apart, so every response must show exactly the tally's count.
type tally struct {
	t        *testing.T
	discover func() []string // returns the addresses that a load balancer would use now
	replicas []string        // its last result
	web      caller

	used        [customers]int
	sent, wrong int
	joined      bool // the cold start, in which replicas may count separately, is over
}

func newTally(t *testing.T, discover func() []string) *tally {
	y := &tally{t: t, discover: discover}
	y.web.client.Timeout = podTimeout
	t.Cleanup(func() { t.Logf("%d of %d responses differed from the tally", y.wrong, y.sent) })
	return y
}

// until sends traffic until done reports true.
func (y *tally) until(what string, done func() bool) {
	y.t.Helper()
	began := time.Now()
	for y.step(); !done(); y.step() {
		if time.Since(began) > deployTimeout {
			y.t.Fatalf("not within %v: %s", deployTimeout, what)
		}
	}
	y.t.Logf("after %.0f s: %s", time.Since(began).Seconds(), what)
}

func (y *tally) step() {
	y.replicas = slices.Sorted(slices.Values(y.discover()))
	if y.joined && len(y.replicas) == 0 {
		y.t.Fatal("no replica is ready")
	}
	for range stepRequests {
		time.Sleep(requestPause)
		if len(y.replicas) > 0 {
			round, customer := y.sent/customers, y.sent%customers
			y.request(y.replicas[(round+customer)%len(y.replicas)], customer)
			y.sent++
		}
	}
}

// rounds sends n requests for every customer, each to the next replica.
func (y *tally) rounds(n int) {
	for range n * customers / stepRequests {
		y.step()
	}
}

func (y *tally) request(replica string, customer int) {
	req, err := http.NewRequest(http.MethodGet, "http://"+replica+"/report", nil)
	must(y.t, err)
	req.Header.Set("X-Customer", fmt.Sprint(customer))
	resp, err := y.web.client.Do(req)
	must(y.t, err)
	defer resp.Body.Close()
	io.Copy(io.Discard, resp.Body)

	status, remaining := http.StatusOK, quota-y.used[customer]-1
	if remaining < 0 {
		status, remaining = http.StatusTooManyRequests, 0
	}
	if resp.StatusCode == http.StatusOK {
		y.used[customer]++
	}
	header := resp.Header.Get("RateLimit")
	right := resp.StatusCode == status && strings.Contains(header, fmt.Sprintf(";r=%d;", remaining))
	if right || !y.joined {
		return
	}
	y.wrong++
	if y.wrong <= 3 {
		y.t.Errorf("%s, customer %d: got %d with %s, want %d with r=%d", replica, customer, resp.StatusCode, header, status, remaining)
	}
}

// coldStart sends traffic until n replicas form a cluster, and exhausts one customer's quota.
func (y *tally) coldStart(n int) {
	y.t.Helper()
	y.awaitCluster(n)
	y.rounds(1)
	for range quota {
		y.request(y.replicas[0], 0)
	}
	y.rounds(1)
	y.joined = true
}

// audit checks every customer on each of n replicas.
func (y *tally) audit(n int) {
	y.t.Helper()
	y.awaitCluster(n)
	y.rounds(n)
}

func (y *tally) awaitCluster(n int) {
	y.t.Helper()
	y.until(fmt.Sprint("the replicas form a cluster of ", n), func() bool {
		return len(y.replicas) == n && !slices.ContainsFunc(y.replicas, func(replica string) bool {
			_, metrics := y.web.call(y.t, "http://"+replica+"/metrics", "")
			return !strings.Contains(metrics, fmt.Sprintf("\nstint_peers_in_session %d\n", n-1))
		})
	})
}
