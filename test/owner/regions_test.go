package owner_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

var roundTrips = []time.Duration{70 * time.Millisecond, 160 * time.Millisecond, 280 * time.Millisecond}

// regions is a cluster of six nodes. Node i is in region i%3.
type regions struct {
	*nodetest.Rig
	nodes     []*stint.Node
	roundTrip time.Duration
	configure func(*stint.Config)
	sharedLog
}

// sharedLog collects the logs of all nodes.
type sharedLog struct {
	mu  sync.Mutex
	log bytes.Buffer
}

func (r *sharedLog) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(b)
}

// logged counts the occurrences of text in the log.
func (r *sharedLog) logged(text string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Count(r.log.String(), text)
}

// setLoss connects the regions, with up to 10 % of jitter.
func (r *regions) setLoss(loss float64) {
	for i := range 7 {
		for j := range 7 {
			f := memnet.Faults{Delay: r.roundTrip / 2, Jitter: r.roundTrip / 20, Loss: loss}
			if i%3 == j%3 {
				f.Delay, f.Jitter = 250*time.Microsecond, 0
			}
			r.Net.SetFaultsBetween(nodetest.IP(i), nodetest.IP(j), f)
		}
	}
}

// open starts node i with encryption, whose handshake costs a round trip.
func (r *regions) open(i int) *stint.Node {
	cfg := r.Config(i)
	cfg.ClusterKeys = [][]byte{bytes.Repeat([]byte{7}, 32)}
	cfg.Logger = slog.New(slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelDebug}))
	if r.configure != nil {
		r.configure(&cfg)
	}
	return r.Open(cfg)
}

func inRegions(t *testing.T, roundTrips []time.Duration, configure func(*stint.Config), f func(r *regions)) {
	for _, roundTrip := range testkit.Sample(t, 1, 1, roundTrips) {
		t.Run(roundTrip.String(), func(t *testing.T) {
			nodetest.Run(t, func(rig *nodetest.Rig) {
				r := &regions{Rig: rig, roundTrip: roundTrip, configure: configure}
				r.setLoss(0)
				for i := range 6 {
					r.nodes = append(r.nodes, r.open(i))
				}
				r.AwaitCluster(r.nodes...)
				f(r)
			})
		})
	}
}

// checkBursts starts a burst on a new key every 100 ms, with each algorithm in turn.
func (r *regions) checkBursts(when string, nodes []*stint.Node, keys int) {
	var wg sync.WaitGroup
	for i := range keys {
		wg.Go(func() {
			l := logins()[i%len(nodetest.Algorithms)]
			if got := burst(r.Rig, nodes, fmt.Sprint(when, i), l, 5); got != exact {
				r.Errorf("%s, key %d, %s: got %+v, want %+v", when, i, l, got, exact)
			}
		})
		time.Sleep(100 * time.Millisecond)
	}
	wg.Wait()
}

// checkSlowCallers sends seven takes of each key, one every two seconds, and wants five allowed.
func (r *regions) checkSlowCallers(when string) (fallbacks int64) {
	var wg sync.WaitGroup
	var count atomic.Int64
	for k := range 10 {
		wg.Go(func() {
			l := logins()[k%len(nodetest.Algorithms)]
			for i := range 7 {
				d := r.nodes[(k+i)%len(r.nodes)].Allow(fmt.Sprint(when, " slow ", k), l)
				if d.OK != (i < 5) {
					r.Errorf("%s, key %d, %s, take %d: got %+v", when, k, l, i, d)
				}
				if d.Source == stint.SourceFallback {
					count.Add(1)
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
	wg.Wait()
	return count.Load()
}

func TestRegionsAreExact(t *testing.T) {
	testkit.Long(t)
	inRegions(t, roundTrips, nil, func(r *regions) {
		r.checkBursts("cold", r.nodes, 10)

		joining := r.open(6)
		r.checkBursts("during a join", r.nodes, 60)
		r.nodes = append(r.nodes, joining)
		r.checkBursts("after a join", r.nodes, 10)

		var wg sync.WaitGroup
		wg.Go(func() { r.nodes[1].Close(r.Context()) })
		r.checkBursts("during a leave", r.nodes[2:], 20)
		wg.Wait()
		r.nodes[1] = r.open(1)
		if err := r.nodes[1].Ready(r.Context()); err != nil {
			r.Fatal(err)
		}
		r.checkBursts("after a restart", r.nodes, 20)
		if got := burst(r.Rig, r.nodes, "cold0", logins()[0], 1); got != (outcome{}) {
			r.Errorf("an exhausted key: got %+v", got)
		}
		if n := r.checkSlowCallers("after a restart"); n > 0 {
			r.Errorf("slow callers had %d fallbacks", n)
		}
		if n := r.logged("unset it"); n > 0 {
			r.Errorf("%d warnings about default settings", n)
		}
	})
}

// consumers are the operations that consume one event of key at its owner.
var consumers = map[string]func(ctx context.Context, l *stint.Limiter, n *stint.Node, key string) error{
	"Take": func(ctx context.Context, l *stint.Limiter, _ *stint.Node, key string) error {
		_, err := l.Take(ctx, key, 1)
		return err
	},
	"Wait": func(ctx context.Context, l *stint.Limiter, _ *stint.Node, key string) error {
		return l.Wait(ctx, key, 1)
	},
	"Charge": func(ctx context.Context, l *stint.Limiter, _ *stint.Node, key string) error {
		_, err := l.Charge(ctx, key, 1)
		return err
	},
	"Hold": func(ctx context.Context, l *stint.Limiter, _ *stint.Node, key string) error {
		_, err := l.Hold(ctx, key, 1, time.Hour)
		return err
	},
	"TakeAll": func(ctx context.Context, l *stint.Limiter, n *stint.Node, key string) error {
		takes := []stint.Take{{Limiter: l, Key: key, N: 1}, {Limiter: n.Limiter(login.WithName("other")), Key: key, N: 1}}
		_, err := n.TakeAll(ctx, takes, make([]stint.Decision, 2))
		return err
	},
}

func TestRegionsOperations(t *testing.T) {
	testkit.Long(t)
	inRegions(t, roundTrips[2:], nil, func(r *regions) {
		for name, consume := range consumers {
			for _, n := range r.nodes[:3] {
				if err := consume(r.Context(), n.Limiter(login), n, name); err != nil {
					r.Errorf("%s: %v", name, err)
				}
			}
			r.CheckRemaining(2, name, login, r.nodes[3])
		}
	})
}

func TestLateResponseCountsOnce(t *testing.T) {
	for name, consume := range consumers {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, _ := openWithTimeout(r, 2, 50*time.Millisecond)
				key := ownedKeys(r, nodes[1], 1)[0]
				for _, l := range logins() {
					define(r, nodes, l)
					define(r, nodes, login.WithName("other"))
					r.Net.SetFaultsBetween(nodetest.IP(1), nodetest.IP(0), memnet.Faults{Delay: 70 * time.Millisecond})
					if err := consume(r.Context(), nodes[0].Limiter(l), nodes[0], key); err != nil {
						r.Error(err)
					}
					r.Net.SetFaultsBetween(nodetest.IP(1), nodetest.IP(0), memnet.Faults{Delay: time.Millisecond})
					time.Sleep(time.Second)
					r.CheckRemaining(4, key, l, nodes...)
				}
			})
		})
	}
}

func TestRegionsWithShortSettings(t *testing.T) {
	testkit.Sweep(t)
	for _, timeout := range []time.Duration{50 * time.Millisecond, 170 * time.Millisecond} { // the second is within the jitter
		inRegions(t, roundTrips[1:2], func(c *stint.Config) { c.StrictTimeout = timeout }, func(r *regions) {
			if r.checkSlowCallers(timeout.String()) == 0 {
				r.Error("no fallback: an explicit timeout must not be extended")
			}
			if got := r.logged("StrictTimeout"); got != len(r.nodes) {
				r.Errorf("timeout %v: %d warnings, want one from each node", timeout, got)
			}
		})
	}
	inRegions(t, roundTrips[2:], func(c *stint.Config) { c.ProbeInterval = 250 * time.Millisecond }, func(r *regions) {
		time.Sleep(15 * time.Second)
		if got := r.logged("ProbeInterval"); got != len(r.nodes) {
			r.Errorf("%d warnings, want one from each node", got)
		}
	})
}

func TestRegionsShareWaits(t *testing.T) {
	testkit.Sweep(t)
	inRegions(t, roundTrips[2:], nil, func(r *regions) {
		for _, a := range []stint.Algorithm{stint.TokenBucket, stint.FixedWindow} {
			l := stint.PerSecond(3).WithAlgorithm(a).WithName(a.String()).WithMode(stint.Owner)
			ctx, cancel := context.WithTimeout(r.Context(), 20*time.Second)
			served := make([]int, len(r.nodes))
			var wg sync.WaitGroup
			for i, n := range r.nodes {
				wg.Go(func() {
					for n.Limiter(l).Wait(ctx, "k", 1) == nil {
						served[i]++
					}
				})
			}
			wg.Wait()
			cancel()
			for _, n := range served {
				if n < 7 {
					r.Errorf("%s: served %v, want about 10 each", l, served)
					break
				}
			}
		}
	})
}

func TestRegionsFailureDetection(t *testing.T) {
	testkit.Long(t)
	const suspected = "has failed, no acks received" // memberlist's message
	// Without encryption, thousands of probes need no handshake.
	inRegions(t, roundTrips, func(c *stint.Config) { c.ClusterKeys = nil }, func(r *regions) {
		r.setLoss(0.01)
		duration := testkit.Size(30*time.Second, 2*time.Minute, 10*time.Minute)
		before := r.logged(suspected)
		time.Sleep(duration)
		if n := r.logged(suspected) - before; n > 10 { // each is a race against the refutation
			r.Errorf("live nodes were suspected %d times", n)
		}
		if n := r.logged("member down"); n > 0 {
			r.Errorf("live nodes were declared dead %d times", n)
		}
		r.Net.Split(nodetest.IP(5))
		start := time.Now()
		r.Eventually(10*time.Second, "a silent node is declared dead", func() bool { return r.nodes[0].Stats().Nodes == 5 })
		r.Logf("detected after %v", time.Since(start))
		r.Eventually(time.Second, "that is logged", func() bool { return r.logged("member down") > 0 && r.logged(suspected) > 0 })
	})
}
