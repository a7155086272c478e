package modes_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// These tests send one caller's parallel burst to three replicas under several rules, and the same calls to one process.
// The replicas must ban nobody, report no wait and deny no bystander that the one process does not.

// A burstSetUp is a way to run three replicas.
type burstSetUp struct {
	name   string
	gossip bool
	strict func(rule int) bool
}

var burstSetUps = []burstSetUp{
	{"gossip", true, func(int) bool { return false }},
	{"strict", true, func(int) bool { return true }},
	{"strict and default", true, func(rule int) bool { return rule%2 == 0 }},
	{"default and strict", true, func(rule int) bool { return rule%2 == 1 }},
	{"Redis alone", false, func(int) bool { return true }},
}

// distantRedis is a millisecond away. The scripts of different calls interleave, as in a Redis Cluster.
type distantRedis struct{ *redistest.VirtualClient }

func (c distantRedis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	return c.VirtualClient.Eval(ctx, script, keys, args)
}

func (s burstSetUp) open(r *nodetest.Rig, redis *redistest.VirtualClient) (nodes []*stint.Node) {
	for i := range 3 {
		cfg := stint.Config{MaxKeys: nodetest.MaxKeys}
		if s.gossip {
			cfg = r.Config(i)
		}
		if s.strict(0) || s.strict(1) {
			store, err := strict.New(distantRedis{redis}, nil)
			if err != nil {
				r.Fatal(err)
			}
			cfg.Strict = store
		}
		nodes = append(nodes, r.Open(cfg))
	}
	if s.gossip {
		r.AwaitCluster(nodes...)
	}
	return nodes
}

func eachBurstSetUp(t *testing.T, test func(r *nodetest.Rig, s burstSetUp, nodes []*stint.Node)) {
	for _, s := range burstSetUps {
		t.Run(s.name, func(t *testing.T) {
			var redis *redistest.VirtualClient
			if s.strict(0) || s.strict(1) {
				redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) { test(r, s, s.open(r, redis)) })
		})
	}
}

// A burstRule is a limit, whom it counts, and how much of it is used before the burst.
type burstRule struct {
	limit stint.Limit
	by    string // "user", "address" or "everyone"
	used  int64
}

func (b burstRule) room() int64 { return b.limit.Events - b.used }

// A burstOutcome is what the caller and the bystanders have got.
type burstOutcome struct {
	allowed          int64
	banned           [4]bool // by rule
	longestWait      time.Duration
	bystandersDenied int
	bystandersWait   time.Duration // the longest
}

func (o burstOutcome) hasBan() bool { return slices.Contains(o.banned[:], true) }

// A burstService applies rules to the calls of callers that no other service has.
type burstService struct {
	r     *nodetest.Rig
	nodes []*stint.Node
	rules []burstRule
	id    int

	mu sync.Mutex
	burstOutcome
}

func newBurstService(r *nodetest.Rig, nodes []*stint.Node, rules []burstRule, id int, isStrict func(int) bool) *burstService {
	s := &burstService{r: r, nodes: nodes, rules: slices.Clone(rules), id: id}
	for i := range s.rules {
		l := &s.rules[i].limit
		if isStrict != nil && isStrict(i) {
			l.Mode = stint.Strict
		}
		l.Name = fmt.Sprintf("%d-%d-%v-%v", i, l.Events, l.Per, l.Ban)
		for _, n := range nodes {
			n.Limiter(*l)
		}
	}
	return s
}

func (s *burstService) takes(caller string) (takes []stint.Take) {
	for _, rule := range s.rules {
		key := fmt.Sprint(rule.by, s.id)
		if rule.by != "everyone" {
			key += caller
		}
		takes = append(takes, stint.Take{Limit: rule.limit, Key: key})
	}
	return takes
}

// use consumes what the rules have used before the burst, a third on each replica.
func (s *burstService) use() {
	for i, take := range s.takes("caller") {
		for j := range int64(3) {
			if n := (s.rules[i].used + j) / 3; n > 0 && !s.nodes[int(j)%len(s.nodes)].AllowN(take.Key, take.Limit, n).OK {
				s.r.Fatalf("%v: denied before the burst", take.Limit)
			}
		}
	}
}

func (s *burstService) call(node int, caller string) {
	into := make([]stint.Decision, len(s.rules))
	ok, err := s.nodes[node%len(s.nodes)].TakeAll(s.r.Context(), s.takes(caller), into)
	if err != nil {
		s.r.Error(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case caller != "caller" && !ok:
		s.bystandersDenied++
		for _, d := range into {
			s.bystandersWait = max(s.bystandersWait, d.RetryAfter)
		}
	case caller == "caller" && ok:
		s.allowed++
	case caller == "caller":
		for i, d := range into {
			s.banned[i] = s.banned[i] || d.Banned
			s.longestWait = max(s.longestWait, d.RetryAfter)
		}
	}
}

const burstSize, bystanders = 50, 4

// burst sends the caller's calls at once, and one of a bystander in each of the next milliseconds.
func (s *burstService) burst() {
	var calls sync.WaitGroup
	for i := range burstSize {
		calls.Go(func() { s.call(i, "caller") })
	}
	for i := range bystanders {
		calls.Go(func() {
			time.Sleep(time.Duration(1+2*i) * time.Millisecond)
			s.call(i, fmt.Sprint("bystander", i))
		})
	}
	calls.Wait()
}

func TestBurstThatOneLimitDeniesCausesNoBanOrLongWait(t *testing.T) {
	perSecond, daily := stint.PerSecond(10), stint.PerDay(30).WithAlgorithm(stint.FixedWindow)
	banning := stint.PerMinute(30).WithBan(10 * time.Minute)
	eachBurstSetUp(t, func(r *nodetest.Rig, setUp burstSetUp, nodes []*stint.Node) {
		id := 0
		for _, higher := range []stint.Limit{banning, daily} {
			for _, by := range []string{"user", "address"} {
				for range testkit.Size(2, 15, 60) {
					id++
					s := newBurstService(r, nodes, []burstRule{{limit: higher, by: by}, {limit: perSecond, by: "user"}}, id, setUp.strict)
					r.Sync()
					if s.burst(); s.allowed != 10 || s.hasBan() || s.longestWait > time.Second {
						r.Errorf("%v by %s: got %+v, want 10 calls and a short wait", higher, by, s.burstOutcome)
					}
				}
			}
		}
	})
}

// One burst of this bucket refills in less than an hour, but its next event takes 14 minutes.
func TestBurstCausesNoWaitUnderADailyBucketWithASmallBurst(t *testing.T) {
	rules := []burstRule{{limit: stint.Limit{Events: 100, Per: 24 * time.Hour, Burst: 4}, by: "address"}, {limit: stint.PerSecond(2), by: "user"}}
	eachBurstSetUp(t, func(r *nodetest.Rig, setUp burstSetUp, nodes []*stint.Node) {
		s := newBurstService(r, nodes[:1], rules, 0, setUp.strict)
		r.Sync()
		if s.burst(); s.allowed != 2 || s.longestWait > time.Second {
			r.Errorf("got %+v, want 2 calls and a short wait", s.burstOutcome)
		}
	})
}

// The store can have less room than a replica sees, and the replica's own memory cannot.
func TestBurstThatRedisDeniesOccupiesNoCommonLimitInMemory(t *testing.T) {
	redis := redistest.Start(t).VirtualClient()
	nodetest.Run(t, func(r *nodetest.Rig) {
		userOnly := burstSetUp{strict: func(rule int) bool { return rule == 1 }}
		nodes := userOnly.open(r, redis)
		rules := []burstRule{{limit: stint.PerMinute(10), by: "everyone"}, {limit: stint.PerMinute(10).WithBan(time.Hour), by: "user", used: 9}}
		newBurstService(r, nodes[1:], rules, 0, userOnly.strict).use()
		s := newBurstService(r, nodes[:1], rules, 0, userOnly.strict)
		if s.burst(); s.allowed != 1 || s.bystandersDenied > 0 {
			r.Errorf("got %+v, want 1 call and no denied bystander", s.burstOutcome)
		}
	})
}

// A replica that shares only Redis has not seen the other replicas' calls, so two limits of one size seem to have equal room.
func TestLimitThatSeemsToHaveEqualRoomCausesNoBanOrLongWait(t *testing.T) {
	perMinute, daily := stint.PerMinute(10), stint.PerDay(10).WithAlgorithm(stint.FixedWindow)
	banning := perMinute.WithBan(10 * time.Minute)
	eachBurstSetUp(t, func(r *nodetest.Rig, setUp burstSetUp, nodes []*stint.Node) {
		id := 0
		for _, limits := range [][2]stint.Limit{{perMinute, banning}, {perMinute, daily}, {daily, banning}} {
			for used := range 2 { // the index of the rule that is half used up
				id++
				rules := []burstRule{{limit: limits[used], by: "user"}, {limit: limits[1-used], by: "address"}}
				rules[used].used = 5
				elsewhere := newBurstService(r, nodes[1:], rules, id, setUp.strict)
				s := newBurstService(r, nodes[:1], rules, id, setUp.strict)
				r.Sync()
				elsewhere.use()
				r.Sync()
				if s.burst(); s.allowed != 5 || s.hasBan() || s.longestWait > limits[0].Per {
					r.Errorf("%+v: got %+v, want 5 calls, no ban and no wait under the other rule", rules, s.burstOutcome)
				}
			}
		}
	})
}

// randomBurstRules returns two to four rules, of which the first has a ban.
func randomBurstRules(random *rand.Rand) (rules []burstRule) {
	pick := func(values ...int64) int64 { return values[random.IntN(len(values))] }
	for i := range 2 + random.IntN(3) {
		rule := burstRule{by: []string{"user", "address", "everyone"}[random.IntN(3)]}
		rule.limit.Events = pick(3, 5, 10, 11, 20, 30, 45, 100)
		rule.limit.Per = time.Duration(pick(1, 60, 3600, 86400)) * time.Second
		if i == 0 && rule.by == "everyone" {
			rule.by = "address"
		}
		if rule.by == "everyone" {
			rule.limit.Events = pick(45, 100)
		} else if i == 0 || random.IntN(4) == 0 {
			rule.limit.Ban = 10 * time.Minute
		}
		if rule.limit.Per >= time.Hour { // a shorter period would refill before the burst
			rule.used = rule.limit.Events * pick(0, 0, 5, 9) / 10
		}
		rules = append(rules, rule)
	}
	random.Shuffle(len(rules), func(i, j int) { rules[i], rules[j] = rules[j], rules[i] })
	return rules
}

// hasClearOrder reports whether every other rule has room for the calls that the one with the least room passes, with a
// margin for the bystanders and for each replica's first call, which a store does not order. known is the fraction of the
// earlier usage that a replica knows of.
func hasClearOrder(rules []burstRule, known float64) bool {
	const margin = bystanders + 3
	least := slices.MinFunc(rules, func(a, b burstRule) int { return int(a.room() - b.room()) })
	seenRoom := func(b burstRule) float64 { return float64(b.limit.Events) - known*float64(b.used) }
	rivals := 0
	for _, rule := range rules {
		if rule.room() <= least.room()+margin || seenRoom(rule) <= seenRoom(least)+margin {
			rivals++
		}
	}
	return rivals == 1
}

// briefDenial returns for how long a burst may deny callers that one process would serve. TakeAll's godoc permits that
// "briefly", and only among strict limits of which none can deny anyone for an hour or ban them.
func briefDenial(rules []burstRule) (longest time.Duration) {
	stored := slices.DeleteFunc(slices.Clone(rules), func(b burstRule) bool { return b.limit.Mode != stint.Strict })
	for _, rule := range stored {
		if rule.limit.Ban > 0 {
			return 0
		}
		longest = max(longest, rule.limit.Per)
	}
	if len(stored) < 2 || longest >= time.Hour {
		return 0
	}
	return longest
}

func TestRandomBurstsAgreeWithOneProcess(t *testing.T) {
	eachBurstSetUp(t, func(r *nodetest.Rig, setUp burstSetUp, nodes []*stint.Node) {
		random, one := testkit.Rand(r.T), []*stint.Node{r.Standalone()}
		known := 1.0
		if !setUp.gossip {
			known = 1.0 / 3
		}
		var unclear, wrong int
		for id := range testkit.Size(8, 60, 200) {
			rules := randomBurstRules(random)
			got, want := newBurstService(r, nodes, rules, id, setUp.strict), newBurstService(r, one, rules, id, nil)
			r.Sync()
			got.use()
			want.use()
			r.Sync()
			got.burst()
			want.burst()

			var faults []string
			for i := range rules {
				if got.banned[i] && !want.banned[i] {
					faults = append(faults, "a false ban")
				}
			}
			brief := briefDenial(got.rules)
			if !got.hasBan() && got.longestWait > max(2*want.longestWait+time.Second, brief) {
				faults = append(faults, "too long a wait")
			}
			if got.bystandersWait > brief && want.bystandersDenied == 0 {
				faults = append(faults, "a denied bystander")
			}
			isClear := hasClearOrder(rules, known)
			if got.allowed > want.allowed+1 { // the replicas need a few milliseconds, in which a bucket refills
				r.Errorf("%+v: %d calls passed, and %d on one process", rules, got.allowed, want.allowed)
			} else if isClear && len(faults) > 0 {
				r.Errorf("%+v: %v: got %+v, and one process %+v", rules, faults, got.burstOutcome, want.burstOutcome)
			} else if !isClear {
				unclear++
				wrong += min(len(faults), 1)
			}

			// A caller that keeps going gains nothing from the order.
			for i := range 40 {
				time.Sleep(50 * time.Millisecond)
				got.call(i, "caller")
				want.call(i, "caller")
			}
			if isClear && want.hasBan() && !got.hasBan() {
				for i := range 20 { // the two can be an event apart
					time.Sleep(50 * time.Millisecond)
					got.call(i, "caller")
				}
				if !got.hasBan() {
					r.Errorf("%+v: only one process bans a persistent caller", rules)
				}
			}
		}
		r.Logf("%d of %d bursts without a clear order differ from one process", wrong, unclear)
		if wrong > 2+unclear/4 {
			r.Errorf("%d of %d bursts without a clear order differ from one process, want at most a quarter", wrong, unclear)
		}
	})
}

// Limit.Ban's godoc makes this distinction.
func TestReservationsStartABanAndOpenHoldsDoNot(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		limiter := r.Cluster(3)[0].Limiter(stint.PerHour(5).WithBan(time.Hour))
		for i := range 6 {
			reservation, err := limiter.Reserve(r.Context(), "reserves", 1)
			if err != nil || reservation.Banned != (i == 5) {
				r.Errorf("reservation %d: got %+v, %v", i, reservation, err)
			}
			if hold, err := limiter.Hold(r.Context(), "holds", 1, time.Minute); err != nil || hold.Banned {
				r.Errorf("hold %d: got %+v, %v", i, hold, err)
			}
		}
	})
}
