package stinttest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/stinttest"
)

// A recorder is a test whose failures and log are kept instead of reported.
type recorder struct {
	testing.TB
	failures []string
	log      lockedBuffer
	cleanups []func()
}

func (r *recorder) Cleanup(f func())  { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Output() io.Writer { return &r.log }

func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

// A lockedBuffer is safe for concurrent use, like a real test's output. The nodes of a cluster share it.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// record runs test and its cleanups.
func record(t *testing.T, test func(t testing.TB)) *recorder {
	r, done := &recorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	for _, f := range slices.Backward(r.cleanups) {
		f()
	}
	return r
}

// want checks that there is one failure and that it contains text, or none if text is empty.
func (r *recorder) want(text string) {
	r.Helper()
	if len(r.failures) != min(len(text), 1) || !strings.Contains(strings.Join(r.failures, ""), text) {
		r.TB.Errorf("got failures %q, want %q", r.failures, text)
	}
}

func byUser(l stint.Limit) httplimit.Rule {
	return httplimit.Rule{Limit: l.WithName("api"), Key: httplimit.Header("X-User").Hashed()}
}

// serve returns a function that sends a user's request to a service with rule, and returns the status.
func serve(node *stint.Node, rule httplimit.Rule) func(user string) int {
	limited := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{rule}})
	handler := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	return func(user string) int {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		if user != "" {
			r.Header.Set("X-User", user)
		}
		handler.ServeHTTP(w, r)
		return w.Code
	}
}

func serveAll(nodes []*stint.Node, rule httplimit.Rule) (replicas []func(user string) int) {
	for _, node := range nodes {
		replicas = append(replicas, serve(node, rule))
	}
	return replicas
}

func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { testkit.Bubble(t, f) })
}

func useTwoRates(node *stint.Node) {
	for range 1000 {
		node.Allow("k", stint.PerSecond(1).WithName("plan"))
		node.Allow("k", stint.PerSecond(2).WithName("plan"))
	}
}

func TestMistakeFailsTheTest(t *testing.T) {
	omitKey := func(node *stint.Node) func(string) int {
		get := serve(node, byUser(stint.PerDay(10)))
		for range 1000 {
			get("")
		}
		return get
	}
	for name, c := range map[string]struct {
		use  func(node *stint.Node)
		want string
	}{
		"none":        {func(node *stint.Node) { serve(node, byUser(stint.PerDay(10)))("acme") }, ""},
		"two rates":   {useTwoRates, "two rates"},
		"resolved":    {func(node *stint.Node) { useTwoRates(node); _ = node.SetLimit(stint.PerSecond(3).WithName("plan")) }, ""},
		"missing key": {func(node *stint.Node) { omitKey(node) }, "limit api"},
		"over":        {func(node *stint.Node) { omitKey(node)("acme") }, ""},
		"check": {func(node *stint.Node) {
			node.SetCheck("own", func() []stint.Problem {
				return []stint.Problem{{Kind: stint.ProblemMistake, Cause: "hidden ban"}, {Kind: stint.ProblemReload, Cause: "stale"}}
			})
		}, "hidden ban"},
	} {
		for _, sleep := range []time.Duration{0, 24 * time.Hour} {
			bubble(t, fmt.Sprint(name, "/", sleep), func(t *testing.T) {
				record(t, func(t testing.TB) {
					c.use(stinttest.Node(t))
					time.Sleep(sleep)
				}).want(c.want)
			})
		}
	}
	bubble(t, "cluster", func(t *testing.T) {
		record(t, func(t testing.TB) {
			useTwoRates(stinttest.Cluster(t, 3)[2])
			time.Sleep(11 * time.Minute)
		}).want("on node2")
	})
}

// Anonymous callers may be meant to share a budget.
func TestSometimesMissingKeyIsOnlyLogged(t *testing.T) {
	for name, limit := range map[string]func(*stint.Node) func(http.Handler) http.Handler{
		"rule": func(node *stint.Node) func(http.Handler) http.Handler {
			return httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{byUser(stint.PerDay(1))}})
		},
		"rules file": func(node *stint.Node) func(http.Handler) http.Handler {
			file := filepath.Join(t.TempDir(), "rules.yaml")
			if err := os.WriteFile(file, []byte("limits: {api: 1/day}\nroutes:\n  /: {limits: [api], key: header X-User}\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			live, err := rules.Open(node, file, nil)
			if err != nil {
				t.Fatal(err)
			}
			limited, err := rules.Middleware(node, live, nil, httplimit.Options{})
			if err != nil {
				t.Fatal(err)
			}
			return limited
		},
	} {
		r := record(t, func(t testing.TB) {
			service := limit(stinttest.Node(t))(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			for i := range 20 {
				req := httptest.NewRequest("GET", "/", nil)
				req.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", i)
				if i == 0 {
					req.Header.Set("X-User", "acme")
				}
				service.ServeHTTP(httptest.NewRecorder(), req)
			}
		})
		if r.want(""); !strings.Contains(r.log.String(), "missing from some requests") {
			t.Errorf("%s: got the log %q, want the mistake in it", name, &r.log)
		}
	}
}

func TestNodeLogsToTheTestAndCloses(t *testing.T) {
	var node *stint.Node
	r := record(t, func(t testing.TB) {
		node = stinttest.Node(t)
		node.Limiter(stint.PerDay(-1).WithName("early"))
	})
	node.Limiter(stint.PerDay(-1).WithName("late"))
	if log := r.log.String(); !strings.Contains(log, "early") || strings.Contains(log, "late") {
		t.Errorf("got log %q, want only what happened during the test", log)
	}
	if err := node.Ready(t.Context()); !errors.Is(err, stint.ErrClosed) {
		t.Errorf("got %v after the test, want ErrClosed", err)
	}
}

func TestClusterNeedsANode(t *testing.T) {
	record(t, func(t testing.TB) { stinttest.Cluster(t, 0) }).want("n is 0")
}

func TestClusterCountsExactly(t *testing.T) {
	testkit.Long(t)
	count := func(n int, mode stint.Mode, pause time.Duration) func(*testing.T) {
		return func(t *testing.T) {
			replicas, allowed := serveAll(stinttest.Cluster(t, n), byUser(stint.PerDay(5).WithMode(mode))), 0
			for i := range 40 {
				if replicas[i%n](fmt.Sprint("user", i/10)) == http.StatusOK {
					allowed++
				}
				time.Sleep(pause)
			}
			if allowed != 20 {
				t.Errorf("four users got %d requests, want 5 each", allowed)
			}
		}
	}
	for _, n := range []int{1, 2, 3, 10} {
		bubble(t, fmt.Sprint("shared/", n), count(n, stint.Shared, time.Second))
		bubble(t, fmt.Sprint("owner/", n), count(n, stint.Owner, 0))
	}
	t.Run("owner in real time", count(3, stint.Owner, 0))
}

func TestClusterReportsExactRemaining(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		nodes, limit := stinttest.Cluster(t, 3), stint.PerHour(100).WithName("api")
		time.Sleep(time.Second)
		for i := range 6 {
			if d := nodes[i%3].Allow("ann", limit); d.Remaining != int64(99-i) {
				t.Errorf("take %d: got %+v", i, d)
			}
		}
	})
}
