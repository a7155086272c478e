package compat_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A node that has lowered a customer's plan restores the forgotten usage when the customer returns to that plan,
// unless another node has marked a reset in between. In these tests, the current node lowers the plan under two
// limits, and a released node resets the customer under the limit "reset".

const releasedResetAfter = 10 * time.Minute // later than the downgrades

// A customer sends all its requests through one middleware, because that is what remembers the forgotten usage.
type customer struct {
	limiter    *stint.Limiter
	handler    http.Handler
	plan, cost int64 // of the current request
}

const customerKey = "acme"

func newCustomer(t *testing.T, node *stint.Node, name, mode string) *customer {
	t.Helper()
	limit := parseLimit(t, "10/day name="+name+" mode="+mode)
	c := &customer{limiter: node.Limiter(limit)}
	middleware, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: limit,
		Key:   httplimit.ValueFunc(func(*http.Request) any { return customerKey }),
		Rate:  func(*http.Request) (stint.Limit, bool) { return stint.PerDay(c.plan), true },
		Cost:  func(*http.Request) int64 { return c.cost },
	}}})
	check(t, err)
	c.handler = middleware(http.NotFoundHandler())
	return c
}

func (c *customer) request(plan, cost int64) {
	c.plan, c.cost = plan, cost
	c.handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
}

// markReset makes node leave a mark under the limit "reset".
func markReset(t *testing.T, node *stint.Node, mode string) {
	t.Helper()
	time.Sleep(releasedResetAfter)
	c := newCustomer(t, node, "reset", mode)
	c.request(lowPlan, lowPlan+1) // too large to count: a refund would reveal the reset without the mark
	_, err := c.limiter.Reset(t.Context(), customerKey)
	check(t, err)
}

// checkResetMark calls deliver when the released node's mark is due to reach node.
func checkResetMark(t *testing.T, node *stint.Node, mode string, deliver func()) {
	t.Helper()
	start := time.Now()
	reset, kept := newCustomer(t, node, "reset", mode), newCustomer(t, node, "kept", mode)
	requestOnBoth := func(plan, cost int64) {
		reset.request(plan, cost)
		kept.request(plan, cost)
	}
	requestOnBoth(highPlan, 800)
	requestOnBoth(lowPlan, 1)
	time.Sleep(6 * time.Minute) // a downgrade takes five
	requestOnBoth(lowPlan, 1)

	time.Sleep(releasedResetAfter + time.Minute - time.Since(start))
	deliver()

	requestOnBoth(highPlan, 1)
	for c, want := range map[*customer]bool{reset: false, kept: true} {
		usage, err := c.limiter.Usage(t.Context(), customerKey)
		check(t, err)
		if restored := usage.Used > highPlan/2; restored != want {
			t.Errorf("%s: restored is %v with %d events used, want %v", c.limiter.Limit().Name, restored, usage.Used, want)
		}
	}
}

// Between nodes that share only Redis, the mark is a ban under a limit of its own.
func TestReleasedResetMarkInRedis(t *testing.T) {
	withRedisFixture(t, resetRelease, "redis-reset-mark.json", func(t *testing.T, server *redistest.Server) []redisRecord {
		markReset(t, openStrict(t, server, stint.Config{}), "strict")
		return dumpRedis(server)
	}, func(t *testing.T, server *redistest.Server) {
		released := dumpRedis(server)
		server.Ask("FLUSHALL")
		// The store's marker would look like a loss of data, if it replaced the current node's.
		released = slices.DeleteFunc(released, func(r redisRecord) bool { return strings.Contains(r.Key, ":marker:") })
		checkResetMark(t, openStrict(t, server, stint.Config{}), "strict", func() { loadRedis(server, released) })
	})
}

// Between nodes that gossip, the mark is an override that has ended. Here a peer brings it in a released state file.
func TestReleasedResetMarkInStateFile(t *testing.T) {
	forReleasesFrom(t, resetRelease, func(t *testing.T, release string) {
		path := filepath.Join(t.TempDir(), "state")
		open := func(t *testing.T, network *memnet.Network, host, stateFile string, join ...string) *stint.Node {
			node, err := stint.Open(stint.Config{
				Name: host, Bind: ":7946", Transport: network.Host(host), Join: join, StateFile: stateFile, MaxKeys: 1000,
			})
			check(t, err)
			t.Cleanup(func() { node.Close(context.Background()) })
			check(t, node.Ready(t.Context()))
			return node
		}
		saved := fixture(t, release, "state-reset-mark.json", func() (file []byte) {
			testkit.Bubble(t, func(t *testing.T) {
				node := open(t, memnet.New(1), "10.0.0.2", path)
				markReset(t, node, "shared")
				check(t, node.Close(t.Context()))
			})
			file, err := os.ReadFile(path)
			check(t, err)
			return file
		})
		check(t, os.WriteFile(path, saved, 0o600))

		testkit.Bubble(t, func(t *testing.T) {
			network := memnet.New(1)
			node := open(t, network, "10.0.0.1", "")
			// A node that has had no peer counts its forgotten usage again when one joins from a state file, mark or not.
			open(t, network, "10.0.0.3", "", "10.0.0.1:7946")
			checkResetMark(t, node, "shared", func() {
				open(t, network, "10.0.0.2", path, "10.0.0.1:7946")
				time.Sleep(5 * time.Minute) // repair brings the mark
			})
		})
	})
}
