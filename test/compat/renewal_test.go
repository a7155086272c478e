package compat_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A move from a monthly plan to a better daily one clears the usage, but only once a day. In these tests, a released
// node has set the flag that says so, and the current node must not clear the usage again.

// sendOnQuota sends n requests that name plan, and returns how many were allowed.
func sendOnQuota(t *testing.T, node *stint.Node, mode, plan string, n int) (allowed int) {
	t.Helper()
	middleware, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: parseLimit(t, "50/month calendar=month name=quota mode="+mode),
		Key:   httplimit.ValueFunc(func(*http.Request) any { return customerKey }),
		Rate:  func(*http.Request) (stint.Limit, bool) { return parseLimit(t, plan), true },
	}}})
	check(t, err)
	handler := middleware(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { allowed++ }))
	for range n {
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	}
	return allowed
}

// renewQuota leaves the customer with a used-up daily plan that a stale monthly one has replaced.
func renewQuota(t *testing.T, node *stint.Node, mode string) {
	t.Helper()
	sendOnQuota(t, node, mode, "50/month calendar=month", 50)
	if got := sendOnQuota(t, node, mode, "20/day calendar=day", 30); got != 20 {
		t.Fatalf("got %d after the payment, want 20", got)
	}
	sendOnQuota(t, node, mode, "21/month calendar=month", 1)
}

func checkNoSecondRenewal(t *testing.T, node *stint.Node, mode string) {
	t.Helper()
	if got := sendOnQuota(t, node, mode, "20/day calendar=day", 30); got > 1 {
		t.Errorf("got %d more requests, want at most the one that the monthly plan has left", got)
	}
}

func TestReleasedRenewalInRedis(t *testing.T) {
	withRedisFixture(t, renewalRelease, "redis-renewal.json", func(t *testing.T, server *redistest.Server) []redisRecord {
		renewQuota(t, openStrict(t, server, stint.Config{}), "strict")
		return dumpRedis(server)
	}, func(t *testing.T, server *redistest.Server) {
		checkNoSecondRenewal(t, openStrict(t, server, stint.Config{}), "strict")
	})
}

func TestReleasedRenewalInStateFile(t *testing.T) {
	forReleasesFrom(t, renewalRelease, func(t *testing.T, release string) {
		path := filepath.Join(t.TempDir(), "state")
		withNode := func(f func(*testing.T, *stint.Node, string)) {
			testkit.Bubble(t, func(t *testing.T) {
				node, err := stint.Open(stint.Config{Name: "one", StateFile: path, MaxKeys: 1000})
				check(t, err)
				defer func() { check(t, node.Close(context.Background())) }()
				time.Sleep(time.Minute)
				f(t, node, "shared")
			})
		}
		saved := fixture(t, release, "state-renewal.json", func() []byte {
			withNode(renewQuota)
			file, err := os.ReadFile(path)
			check(t, err)
			return file
		})
		check(t, os.WriteFile(path, saved, 0o600))
		withNode(checkNoSecondRenewal)
	})
}
