package tally_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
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

// discovery is how pods find each other.
type discovery struct {
	name   string
	static bool          // every pod has the list of all addresses, and addresses are reused
	reuse  bool          // addresses are reused with DNS too
	early  time.Duration // DNS lists a pod this long before it starts
	late   time.Duration // or this long after
	linger time.Duration // and this long after it has stopped
	cache  time.Duration // for which all pods get the same answer
}

var (
	dns       = discovery{name: "dns"}
	cachedDNS = discovery{name: "dns-cached", cache: 30 * time.Second}
)

// A service is a set of pods under traffic. Only the test's goroutine may start and stop them.
type service struct {
	*testing.T
	discovery
	addresses   int // in the static list
	interval    time.Duration
	copyTime    time.Duration // by which a slow state transfer may delay readiness
	bans        bool          // every request bans a new address
	busy        bool          // half of the requests go to a few keys, with more resets and with returns of earlier takes
	faulty      bool          // an owner may fail to respond
	maySkip     bool          // a pod may list skipped log records, whose usage repair must restore
	beforeReady bool          // pods get traffic as soon as they start
	hotKeys     int           // they get a third of the requests
	usesRedis   bool          // and it may fail
	plans       bool          // keys change their plans
	checked     []stint.Limit // the first limits, whose counts must equal the tally
	limits      func(version int) []stint.Limit
	configure   func(*pod, *stint.Config)

	net        *memnet.Network
	zone       zone
	tally      *tally
	history    *history
	wasReset   sync.Map // of accounts
	returnable sync.Map // the amount of each account's latest take, until it is returned or reset
	seed       uint64
	version    int // of the pods that start next
	started    int
	pods       []*pod // oldest first
	closing    sync.WaitGroup

	lossReported atomic.Bool // by a pod that has stopped
}

// A pod is one process of a service.
type pod struct {
	*stint.Node
	ip       string
	listing  *listing
	limiters []*stint.Limiter
	drain    func() // ends the pod's traffic and waits for its last request
}

// run calls f in virtual time with a service that has no pods yet.
func run(t *testing.T, f func(s *service)) {
	seed := testkit.Seed(t)
	testkit.Bubble(t, func(t *testing.T) {
		s := &service{T: t, discovery: dns, interval: 20 * time.Millisecond, net: memnet.New(seed), tally: newTally(), seed: seed, limits: limits, checked: limits(0)}
		s.history = newHistory(t)
		s.net.SetFaults(memnet.Faults{Delay: 500 * time.Microsecond, Jitter: 500 * time.Microsecond})
		defer func() {
			for _, p := range s.pods {
				p.drain()
				p.Close(nodetest.Canceled())
			}
			s.closing.Wait()
		}()
		f(s)
	})
}

func ip(i int) string { return fmt.Sprintf("10.0.%d.%d", i/250, i%250+1) }

// freeAddress returns the address of the next pod.
func (s *service) freeAddress() string {
	if !s.static && !s.reuse {
		return ip(s.started)
	}
	s.closing.Wait()
	for i := 0; ; i++ {
		if !slices.ContainsFunc(s.pods, func(p *pod) bool { return p.ip == ip(i) }) {
			return ip(i)
		}
	}
}

// start schedules n pods, starts them after delay and returns them once they are ready.
func (s *service) start(n int, delay time.Duration) []*pod {
	for range n {
		p := &pod{ip: s.freeAddress()}
		p.listing = s.zone.list(p.ip, time.Now().Add(delay+s.late-s.early))
		s.pods = append(s.pods, p)
		s.started++
	}
	added := slices.Clone(s.pods[len(s.pods)-n:])
	time.Sleep(delay)
	for i, p := range added {
		s.open(p, s.started-n+i)
	}
	for _, p := range added {
		ctx, cancel := context.WithTimeout(context.Background(), 21*time.Second+s.cache+s.copyTime)
		if err := p.Ready(ctx); err != nil {
			s.Errorf("%s: %v", p.Name(), err)
		}
		cancel()
	}
	return added
}

func (s *service) open(p *pod, number int) {
	cfg := stint.Config{
		Name: fmt.Sprint("pod-", number), Bind: ":7946", Join: []string{"dns+pods:7946"},
		Transport: host{s.net.Host(p.ip), &s.zone, s.cache}, MaxKeys: 20_000,
	}
	if s.static {
		cfg.Join = nil
		for i := range s.addresses {
			cfg.Join = append(cfg.Join, ip(i)+":7946")
		}
	}
	if s.configure != nil {
		s.configure(p, &cfg)
	}
	node, err := stint.Open(cfg)
	if err != nil {
		panic(err)
	}
	p.Node = node
	s.history.record(everyAccount, "join %s at %s", p.Name(), p.ip)
	for _, l := range s.limits(s.version) {
		p.limiters = append(p.limiters, node.Limiter(l))
	}
	ctx, cancel := context.WithCancel(context.Background())
	var traffic sync.WaitGroup
	traffic.Go(func() {
		if s.beforeReady || node.Ready(ctx) == nil {
			s.serve(ctx, p, rand.New(rand.NewPCG(s.seed, uint64(number))))
		}
	})
	p.drain = func() {
		cancel()
		traffic.Wait()
	}
}

func (s *service) remove(p *pod) {
	p.drain()
	s.pods = slices.DeleteFunc(s.pods, func(other *pod) bool { return other == p })
	s.zone.remove(p.listing, time.Now().Add(s.linger))
}

// stop begins a graceful shutdown of each pod. Like an orchestrator, it does not wait for them.
func (s *service) stop(pods ...*pod) {
	for _, p := range slices.Clone(pods) {
		s.remove(p)
		s.history.record(everyAccount, "leave %s", p.Name())
		s.closing.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			defer cancel()
			listed := s.usesRedis && slices.ContainsFunc(p.Problems(), isLoss)
			err := p.Close(ctx)
			if unwritten := s.usesRedis && err != nil && strings.Contains(err.Error(), "pending writes"); listed || unwritten {
				s.lossReported.Store(true)
			} else if err != nil {
				s.Errorf("%s: %v", p.Name(), err)
			}
		})
	}
}

// kill ends each pod as kill -9 does.
func (s *service) kill(pods ...*pod) {
	for _, p := range slices.Clone(pods) {
		s.remove(p)
		s.history.record(everyAccount, "crash %s", p.Name())
		s.net.Host(p.ip).Crash()
		s.tally.crashed(p)
		s.closing.Go(func() { p.Close(nodetest.Canceled()) })
	}
}

// check ends the traffic. Within limit, every pod must equal the tally and have no problem, except
// for a possible loss after a divergence.
func (s *service) check(limit time.Duration) {
	s.Helper()
	time.Sleep(2 * time.Second)
	for _, p := range s.pods {
		p.drain()
	}
	s.closing.Wait()
	if len(s.tally.used) < keys/4 {
		s.Fatalf("only %d keys had traffic", len(s.tally.used))
	}
	s.await(time.Minute, s.difference)
	s.await(limit, s.problem)
}

// await polls until fault returns "".
func (s *service) await(limit time.Duration, fault func() string) {
	s.Helper()
	for start, pause := time.Now(), time.Second; ; pause = min(2*pause, 15*time.Second) {
		time.Sleep(pause)
		text := fault()
		if text == "" {
			return
		}
		if time.Since(start) >= limit {
			s.Fatalf("after %v: %s", limit, text)
		}
	}
}

// difference describes how the pods differ from the tally or from each other.
func (s *service) difference() string {
	var wrong, undone int
	var example string
	var last account
	mostUndone := maxUndone
	if len(s.tally.apart) > 0 {
		mostUndone = maxUndoneInConflict
	}
	lossListed := slices.ContainsFunc(s.pods, func(p *pod) bool { return slices.ContainsFunc(p.Problems(), isLoss) })
	for i, l := range s.checked {
		for k := range keys {
			a := account{l.Name, keyName(k)}
			least, most := s.tally.bounds(a)
			if lossListed {
				least -= s.tally.apart[a]
			}
			var counts []int64
			for _, p := range s.pods {
				counts = append(counts, p.limiters[i].LimitFor(a.key).Burst-p.limiters[i].Peek(a.key).Remaining)
			}
			low, high := slices.Min(counts), slices.Max(counts)
			if low == high && high > most && high <= most+s.tally.mayUndo(a) && undone < mostUndone {
				undone++
			} else if low != high || low < least || high > most {
				wrong++
				last = a
				example = fmt.Sprintf("%v has %v, want all equal, from %d to %d", a, counts, least, most)
			}
		}
	}
	if wrong == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d counts are wrong; %s:\n%s", wrong, len(s.tally.used), example, s.history.of(last))
}

func isLoss(p stint.Problem) bool { return p.Kind == stint.ProblemLoss }

func isSkip(p stint.Problem) bool { return isLoss(p) && strings.HasPrefix(p.Cause, "log records") }

// problem describes the problems of the first pod that has any.
func (s *service) problem() (text string) {
	for _, p := range slices.Backward(s.pods) { // each call starts the ten minutes of an incident
		problems := p.Problems()
		if len(s.tally.apart) > 0 {
			problems = slices.DeleteFunc(problems, isLoss)
		}
		if s.maySkip {
			problems = slices.DeleteFunc(problems, isSkip)
		}
		if len(problems) > 0 {
			text = fmt.Sprintf("%s has %+v", p.Name(), problems)
		}
	}
	return text
}
