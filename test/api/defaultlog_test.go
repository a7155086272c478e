package api_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/rules"
)

// A defaultLog records what reaches slog.Default, at every level.
type defaultLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func watchDefaultLog(t *testing.T) *defaultLog {
	l, before := new(defaultLog), slog.Default()
	t.Cleanup(func() { slog.SetDefault(before) })
	slog.SetDefault(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug})))
	return l
}

func (l *defaultLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *defaultLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func writeTemp(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestFailuresAreLoggedByDefault(t *testing.T) {
	const deadRoute = "trusted_proxies: []\nroutes: {/v1/pets/*: 5/h}"
	for name, c := range map[string]struct {
		want  string
		cause func(r *nodetest.Rig, log *slog.Logger)
	}{
		"store": {"WRONGPASS", func(r *nodetest.Rig, log *slog.Logger) {
			n := r.Open(stint.Config{Strict: wholeStore{nodetest.FailingStore(errors.New("WRONGPASS"))}, Logger: log})
			for range 300 {
				n.Allow("key", stint.PerHour(10).WithMode(stint.Strict))
				time.Sleep(100 * time.Millisecond)
			}
		}},
		"state file": {"state file rejected", func(r *nodetest.Rig, log *slog.Logger) {
			r.Open(stint.Config{StateFile: writeTemp(r.T, tornStateFile(r)), Logger: log})
		}},
		"seed": {"no peer found", func(r *nodetest.Rig, log *slog.Logger) {
			cfg := r.Config(1)
			cfg.Logger = log
			r.Open(cfg).Ready(r.Context())
		}},
		"unreachable peer": {"usage lost", func(r *nodetest.Rig, log *slog.Logger) {
			cfg := r.Config(1)
			cfg.Logger = log
			r.AwaitCluster(r.Open(quiet(r.Config(0))), r.Open(cfg))
			r.Net.Split(nodetest.IP(0))
			time.Sleep(10 * time.Second)
			r.Nodes[1].Allow("key", stint.PerDay(10))
			r.Nodes[1].Stop()
		}},
		"rules file": {"rule may not work", func(r *nodetest.Rig, log *slog.Logger) {
			if _, err := rules.Open(r.Open(stint.Config{Logger: log}), writeTemp(r.T, deadRoute), nil); err != nil {
				r.Fatal(err)
			}
		}},
		"parsed rules": {"rule may not work", func(r *nodetest.Rig, log *slog.Logger) {
			set, _ := rules.Parse("rules.yaml", []byte(deadRoute))
			n := r.Open(stint.Config{Logger: log})
			for range 5 {
				if _, err := rules.Middleware(n, set, nil, httplimit.Options{}); err != nil {
					r.Fatal(err)
				}
			}
		}},
		"reload": {"rules reload failed", func(r *nodetest.Rig, log *slog.Logger) {
			path := writeTemp(r.T, "trusted_proxies: []\nroutes: {default: 5/h}")
			live, _ := rules.Open(r.Open(stint.Config{Logger: log}), path, nil)
			os.Remove(path)
			live.Reload()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			log := watchDefaultLog(t)
			nodetest.Run(t, func(r *nodetest.Rig) { c.cause(r, slog.New(slog.DiscardHandler)) })
			if got := log.String(); got != "" {
				t.Errorf("despite a discarding logger, got %s", got)
			}
			nodetest.Run(t, func(r *nodetest.Rig) { c.cause(r, nil) })
			if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") > 3 || strings.Contains(got, "level=INFO") {
				t.Errorf("got %q, want at most three warnings, one with %q", got, c.want)
			}
		})
	}
}

// A wholeStore has the optional methods whose lack is a mistake.
type wholeStore struct{ *nodetest.Store }

func (wholeStore) DataLosses(context.Context) (int64, error) { return 0, nil }
func (wholeStore) EvictionPolicy() string                    { return "" }

func tornStateFile(r *nodetest.Rig) string {
	path := filepath.Join(r.TempDir(), "state")
	n := r.Open(stint.Config{StateFile: path})
	n.Allow("key", stint.PerDay(10))
	n.Stop()
	whole, _ := os.ReadFile(path)
	return string(whole[:len(whole)-1])
}

func quiet(cfg stint.Config) stint.Config {
	cfg.Logger = slog.New(slog.DiscardHandler)
	return cfg
}

func TestHealthyServiceLogsNothingByDefault(t *testing.T) {
	log := watchDefaultLog(t)
	path := writeTemp(t, "routes: {default: 5/h}")
	nodetest.Run(t, func(r *nodetest.Rig) {
		open := func(i int) *stint.Node {
			cfg := r.Config(i)
			cfg.Logger, cfg.Strict = nil, wholeStore{new(nodetest.Store)}
			return r.Open(cfg)
		}
		r.AwaitCluster(open(0), open(1), open(2))
		r.Open(stint.Config{Strict: wholeStore{new(nodetest.Store)}})
		for _, n := range r.Nodes {
			live, err := rules.Open(n, path, nil)
			if err != nil {
				r.Fatal(err)
			}
			live.Reload()
			for _, mode := range []stint.Mode{stint.Shared, stint.Owner, stint.Strict} {
				nodetest.CountAllowed(n, "key", stint.PerDay(5).WithName(mode.String()).WithMode(mode), 10)
			}
		}
		time.Sleep(time.Second)
		r.Nodes[0].Stop()
		time.Sleep(time.Second)
		var rest sync.WaitGroup
		for _, n := range r.Nodes {
			rest.Go(n.Stop)
		}
		rest.Wait()
	})
	if got := log.String(); got != "" {
		t.Errorf("got %s", got)
	}
}

func TestClientLogsAnOutageThatItHides(t *testing.T) {
	refused := roundTripper(func(*http.Request) (*http.Response, error) { return nil, syscall.ECONNREFUSED })
	for policy, want := range map[client.Failure]int{client.FailOpen: 2, client.FailError: 0} {
		log := watchDefaultLog(t)
		nodetest.Run(t, func(r *nodetest.Rig) {
			c, _ := client.New(client.Config{URL: "http://stint.test", HTTP: &http.Client{Transport: refused}, Failure: policy})
			defer c.Close()
			for range 900 {
				c.Take(context.Background(), "key", stint.Limit{Name: "api"}, 1)
				time.Sleep(100 * time.Millisecond)
			}
		})
		if got := log.String(); strings.Count(got, "connection refused") != want {
			t.Errorf("policy %q: got %q, want %d warnings in 90 s", policy, got, want)
		}
	}
}

var pauseRuns time.Duration

func TestUnsharedPauseIsLoggedByDefault(t *testing.T) {
	log := watchDefaultLog(t)
	denies := roundTripper(func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"1"}}, Body: http.NoBody}, nil
	})
	nodetest.Run(t, func(r *nodetest.Rig) {
		pauseRuns++
		time.Sleep(pauseRuns * time.Hour) // the whole process warns once a minute, and each bubble begins at the same time
		transport := &httplimit.Transport{Base: denies, Limit: r.Standalone().Limiter(stint.Unlimited()), ShareRetryAfter: true}
		if resp, err := transport.RoundTrip(httptest.NewRequest("GET", "http://a.test/", nil)); err == nil {
			resp.Body.Close()
		}
	})
	if got := log.String(); strings.Count(got, "cannot share Retry-After") != 1 {
		t.Errorf("got %q, want one warning for five attempts", got)
	}
}
