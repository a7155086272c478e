package authlimit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

const (
	home  = "192.0.2.1"
	month = 30 * 24 * time.Hour
)

var (
	errDown     = errors.New("connection refused")
	remembering = authlimit.Options{RememberFor: month}
)

type constructor func(*stint.Node, authlimit.Options) (*authlimit.Guard, error)

// A layout says how replicas share their counts.
type layout struct {
	name          string
	size          int
	gossip, redis bool
	configure     func(*stint.Config)
}

var (
	oneNode    = layout{name: "one node", size: 1}
	owner      = layout{name: "owner", size: 3, gossip: true}
	tenNodes   = layout{name: "ten nodes", size: 10, gossip: true}
	strictMode = layout{name: "strict", size: 3, gossip: true, redis: true}
	redisAlone = layout{name: "Redis alone", size: 3, redis: true}
	layouts    = []layout{owner, strictMode, redisAlone}
)

// sampledLayouts is for long scenarios, which get Redis only in a sweep.
func sampledLayouts() []layout { return testkit.Size([]layout{owner}, layouts, layouts) }

// A fleet is a service in virtual time, which sends attempts to its replicas in turn.
type fleet struct {
	*nodetest.Rig
	layout  layout
	create  constructor
	options authlimit.Options
	redis   *flakyRedis

	right    string        // the secret of every account
	hashTime time.Duration // of verify, which ignores its context

	mu     sync.Mutex
	guards []*authlimit.Guard
	sent   int
}

type flakyRedis struct {
	*redistest.VirtualClient
	down  atomic.Bool
	calls atomic.Int64
}

func (r *flakyRedis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	r.calls.Add(1)
	if r.down.Load() {
		return "", errDown
	}
	return r.VirtualClient.Eval(ctx, script, keys, args)
}

// run runs test once in each layout.
func run(t *testing.T, create constructor, o authlimit.Options, test func(*fleet), layouts ...layout) {
	for _, l := range layouts {
		t.Run(l.name, func(t *testing.T) {
			f := &fleet{layout: l, create: create, options: o, right: "right", hashTime: 100 * time.Millisecond}
			if l.redis {
				f.redis = &flakyRedis{VirtualClient: redistest.Start(t).VirtualClient()}
				f.options.Limit.Mode = stint.Strict
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				f.Rig = r
				for range l.size {
					f.guards = append(f.guards, f.start())
				}
				if l.gossip {
					r.AwaitCluster(r.Nodes...)
				}
				test(f)
			})
		})
	}
}

// start starts a replica as a service does.
func (f *fleet) start() *authlimit.Guard {
	cfg := stint.Config{MaxKeys: nodetest.MaxKeys}
	if i := len(f.Nodes); f.layout.gossip {
		if cfg = f.Config(i); i > 0 {
			cfg.Join = []string{nodetest.Addr(i - 1)}
		}
	}
	cfg.HashSeed, cfg.Logger = []byte("a secret of 16 B"), slog.New(slog.DiscardHandler)
	if f.redis != nil {
		store, err := strict.New(f.redis, nil)
		f.must(err)
		f.Cleanup(func() { store.Close() })
		cfg.Strict = store
	}
	if f.layout.configure != nil {
		f.layout.configure(&cfg)
	}
	node := f.Open(cfg)
	f.must(node.Ready(f.Context()))
	guard, err := f.create(node, f.options)
	f.must(err)
	return guard
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// deploy replaces every replica in turn.
func (f *fleet) deploy() {
	for i, old := range f.Nodes[len(f.Nodes)-f.layout.size:] {
		guard := f.start()
		f.mu.Lock()
		f.guards[i] = guard
		f.mu.Unlock()
		time.Sleep(time.Second) // the old one drains
		old.Stop()
	}
}

func (f *fleet) next() *authlimit.Guard {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent++
	return f.guards[f.sent%len(f.guards)]
}

func (f *fleet) check(address, name, secret string) error {
	return f.checkAt(f.next(), f.hashTime, authlimit.Attempt{Address: address, Name: name, Secret: secret})
}

// checkAt makes an attempt whose caller leaves during verify, which must change nothing. The secrets "error" and
// "panic" make verify fail. A panic is returned as ErrWrong.
func (f *fleet) checkAt(guard *authlimit.Guard, hashTime time.Duration, a authlimit.Attempt) (err error) {
	defer func() {
		if a.Secret == "panic" && recover() != nil {
			err = authlimit.ErrWrong
		}
	}()
	ctx, leave := context.WithCancel(f.Context())
	defer leave()
	return guard.Check(ctx, a, func(ctx context.Context) (bool, error) {
		leave()
		if ctx.Err() != nil {
			f.Error("the context of verify has ended with the caller's")
		}
		time.Sleep(hashTime)
		switch a.Secret {
		case "panic":
			panic(a.Secret)
		case "error":
			return true, errDown
		}
		return a.Secret == f.right, nil
	})
}

// numbered makes an attempt in which each # stands for i.
func (f *fleet) numbered(i int, address, name, secret string) error {
	number := strings.NewReplacer("#", fmt.Sprint(i)).Replace
	return f.check(number(address), number(name), number(secret))
}

// inParallel calls attempt n times at once, and returns how many calls returned result.
func inParallel(n int, result error, attempt func(i int) error) int {
	var all sync.WaitGroup
	var count atomic.Int64
	for i := range n {
		all.Go(func() {
			if errors.Is(attempt(i), result) {
				count.Add(1)
			}
		})
	}
	all.Wait()
	return int(count.Load())
}

// atOnce makes n numbered attempts in parallel, of which want must return result.
func (f *fleet) atOnce(n int, address, name, secret string, want int, result error) {
	f.Helper()
	if got := inParallel(n, result, func(i int) error { return f.numbered(i, address, name, secret) }); got != want {
		f.Errorf("%s, %s, %s: %d of %d parallel attempts returned %v, want %d", address, name, secret, got, n, result, want)
	}
}

// inTurn is atOnce for one attempt after another.
func (f *fleet) inTurn(n int, address, name, secret string, want int, result error) {
	f.Helper()
	got := 0
	for i := range n {
		if errors.Is(f.numbered(i, address, name, secret), result) {
			got++
		}
	}
	if got != want {
		f.Errorf("%s, %s, %s: %d of %d attempts returned %v, want %d", address, name, secret, got, n, result, want)
	}
}

func (f *fleet) wantLogin(address, name string) {
	f.Helper()
	if err := f.check(address, name, f.right); err != nil {
		f.Errorf("%s, %s: the right secret got %#v", address, name, err)
	}
}

func (f *fleet) unlock(address, name string) {
	f.Helper()
	f.must(f.next().Unlock(f.Context(), authlimit.Attempt{Address: address, Name: name}))
}

func (f *fleet) wantDenied(limit, address, name, secret string) {
	f.Helper()
	err := f.check(address, name, secret)
	if denied, ok := errors.AsType[*authlimit.DeniedError](err); !ok || denied.Limit != limit || denied.RetryAfter <= 0 {
		f.Errorf("%s, %s, %s: got %#v, want a denial by %s", address, name, secret, err, limit)
	}
}

func (f *fleet) limiter(name string) *stint.Limiter {
	limit, _ := f.Nodes[0].Limit(name)
	return f.Nodes[0].Limiter(limit)
}

// totals are sums over all replicas and limits.
type totals struct{ allowed, denied, forwarded, keys int64 }

func (f *fleet) totals() (sum totals) {
	for _, node := range f.Nodes {
		stats := node.Stats()
		sum.keys += int64(stats.Keys)
		if stats.Owner != nil {
			sum.forwarded += stats.Owner.Forwarded
		}
		for _, l := range stats.Limits {
			sum.allowed += l.Allowed
			sum.denied += l.Denied + l.WouldDeny
		}
	}
	return sum
}

func (f *fleet) wantDenials(want int64) {
	f.Helper()
	if got := f.totals().denied; got != want {
		f.Errorf("the metrics count %d denials, want %d", got, want)
	}
}
