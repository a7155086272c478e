package goredis

import (
	"crypto/tls"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// The fault tests run strict.Open and go-redis, with default options, as a user with the manual's ACL.

const aclUser, aclPassword = "limiter", "secret"

// A topology is a way to deploy Redis. Its value is the text that follows its ACL rules in the manual.
type topology string

const (
	oneServer    topology = ""
	withSentinel topology = " with Sentinel"
	inCluster    topology = " in a cluster"
)

// documentedACL returns the arguments of redis-server that define aclUser.
func documentedACL(t testing.TB, kind topology) []string {
	t.Helper()
	manual, err := os.ReadFile("../../docs/reference/strict.md")
	if err != nil {
		t.Fatal(err)
	}
	rules := func(pattern string) []string {
		found := regexp.MustCompile(`(?m)^\| ACL \|.*` + pattern).FindSubmatch(manual)
		if found == nil {
			t.Fatalf("the ACL in docs/reference/strict.md does not match %s", pattern)
		}
		return strings.Fields(strings.ReplaceAll(string(found[1]), `\|`, "|"))
	}
	args := append([]string{"--user", aclUser, "on", ">" + aclPassword}, rules("Grant `([^`]+)`")...)
	if kind != oneServer {
		args = append(args, rules("`([^`]+)`"+string(kind))...)
	}
	return args
}

// checkNothingForbidden fails the test if the ACL of a running server has rejected a command.
func checkNothingForbidden(t testing.TB, servers ...*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		if s.Pid() == 0 {
			continue
		}
		log := s.Ask("ACL", "LOG", "128")
		for i, field := range log {
			// Both clients announce themselves with CLIENT, and ignore the reply.
			if field == "object" && !strings.HasPrefix(log[i+1], "client") {
				t.Errorf("the documented ACL forbids %s", log[i+1])
			}
		}
	}
}

// An endpoint is what a client needs to connect.
type endpoint struct {
	kind  topology
	addrs []string    // of the server, the sentinels or the cluster's seeds
	tls   *tls.Config // nil for plaintext

	readTimeout time.Duration // of go-redis; 0 for its default
}

// bothClients has, by name, the functions that open a store until the test ends.
var bothClients = map[string]func(testing.TB, endpoint) *strict.Store{"Open": openOwn, "go-redis": openGoRedis}

func openOwn(t testing.TB, e endpoint) *strict.Store {
	t.Helper()
	scheme := "redis://"
	if e.tls != nil {
		scheme = "rediss://"
	}
	query := map[topology]string{withSentinel: "?sentinel=" + redistest.SentinelName, inCluster: "?cluster=true"}
	s, err := strict.Open(scheme+aclUser+":"+aclPassword+"@"+strings.Join(e.addrs, ",")+query[e.kind], &strict.Options{TLS: e.tls})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func openGoRedis(t testing.TB, e endpoint) *strict.Store {
	t.Helper()
	o := &redis.UniversalOptions{
		Addrs: slices.Clone(e.addrs), Username: aclUser, Password: aclPassword, TLSConfig: e.tls, IsClusterMode: e.kind == inCluster,
		ReadTimeout: e.readTimeout,
	}
	if e.kind == withSentinel {
		o.MasterName = redistest.SentinelName
	}
	rdb := redis.NewUniversalClient(o)
	t.Cleanup(func() { rdb.Close() })
	c, err := New(rdb)
	if err != nil {
		t.Fatal(err)
	}
	s, err := strict.New(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// openNode opens a small node until the test ends.
func openNode(t testing.TB, cfg stint.Config) *stint.Node {
	t.Helper()
	cfg.MaxKeys = nodetest.MaxKeys
	n, err := stint.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close(nodetest.Canceled()) })
	return n
}

// lists reports whether n has a problem of the given kind.
func lists(n *stint.Node, kind stint.ProblemKind) bool {
	return slices.ContainsFunc(n.Problems(), func(p stint.Problem) bool { return p.Kind == kind })
}

// together runs a subtest for each case at once. They mostly wait, and t.Parallel runs only one per core.
func together[T any](t *testing.T, cases map[string]T, test func(*testing.T, T)) {
	var all sync.WaitGroup
	for name, c := range cases {
		all.Go(func() { t.Run(name, func(t *testing.T) { test(t, c) }) })
	}
	all.Wait()
}
