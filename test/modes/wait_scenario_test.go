package modes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// This file chooses the scenarios of [TestWaitProperties], and says what each must achieve.

// A waitKey is a key of a limit.
type waitKey struct {
	limit stint.Limit
	key   string
}

func (k waitKey) take(n int64) stint.Take { return stint.Take{Limit: k.limit, Key: k.key, N: n} }
func (k waitKey) String() string          { return fmt.Sprintf("%q of %v", k.key, k.limit) }

func (k waitKey) isBucket() bool {
	return k.limit.Algorithm == stint.TokenBucket || k.limit.Algorithm == stint.LeakyBucket
}

// capacity returns the most events that one call can take.
func (k waitKey) capacity() int64 {
	if k.limit.Burst > 0 {
		return k.limit.Burst
	}
	return k.limit.Events
}

// eventsIn returns the events that the key's rate gives in d.
func (k waitKey) eventsIn(d time.Duration) float64 {
	return float64(k.limit.Events) * float64(d) / float64(k.limit.Per)
}

// timeFor returns the time in which the key's rate gives n events.
func (k waitKey) timeFor(n int64) time.Duration {
	return k.limit.Per * time.Duration(n) / time.Duration(k.limit.Events)
}

// A waitCaller repeats one call on one node.
type waitCaller struct {
	node     int
	takes    []stint.Take
	patience time.Duration // the most that a call waits; 0 means until the scenario ends
	deadline bool          // its patience is a deadline, and not a cancellation
}

// needs returns the events that a call takes from k.
func (c *waitCaller) needs(k waitKey) int64 {
	for _, take := range c.takes {
		if take.Limit == k.limit && take.Key == k.key {
			return take.N
		}
	}
	return 0
}

// A waitShape is how the callers of a scenario share its keys.
type waitShape string

const (
	oneKey            waitShape = "one key"
	requestsAndTokens waitShape = "requests and tokens" // every call needs both
	tightTenants      waitShape = "tight tenants"       // three tenants, and a common key with room for all
	tightCommonKey    waitShape = "tight common key"    // three tenants, each with room for all of a common key
	overlappingCalls  waitShape = "overlapping calls"   // two keys, and calls for either or both

	// These have limits per minute, calls of different sizes, and a backlog on every node.
	oneModel  waitShape = "one model"  // every call needs a request and the model's tokens
	twoModels waitShape = "two models" // a second kind of call needs a request, and other tokens or none
)

// waitShapes is indexed by the seed. Its length has no factor in common with the nine pairs of mode and size. The
// shapes that need other nodes to starve a caller come where the first seeds have three nodes.
var waitShapes = []waitShape{tightCommonKey, requestsAndTokens, tightTenants, twoModels, overlappingCalls, oneModel, oneKey}

func (s waitShape) isPerMinute() bool { return s == oneModel || s == twoModels }

type waitScenario struct {
	mode    stint.Mode
	size    int // nodes
	shape   waitShape
	keys    []waitKey
	quota   waitKey // never runs out, so its usage is a count of the calls that include it
	callers []*waitCaller
}

func newWaitScenario(seed uint64) *waitScenario {
	random := rand.New(rand.NewPCG(seed, 0))
	s := &waitScenario{
		mode:  []stint.Mode{stint.Shared, stint.Owner, stint.Strict}[seed%3],
		size:  []int{1, 3, 10}[seed/3%3],
		shape: waitShapes[seed%uint64(len(waitShapes))],
	}
	s.quota = waitKey{stint.PerDay(1e6).WithAlgorithm(stint.FixedWindow).WithMode(s.mode).WithName("quota"), "account"}
	if s.shape.isPerMinute() {
		s.addModelCallers(random)
		return s
	}
	calls := s.chooseCalls(random)

	// The first caller of each call is patient, so that there is always demand for it.
	withQuota, impatient := random.IntN(3) == 0, random.IntN(3) > 0
	for i := range len(calls) + 2 + random.IntN(s.size+3) {
		c := &waitCaller{node: random.IntN(s.size), takes: slices.Clone(calls[i%len(calls)])}
		if i >= len(calls) {
			c.takes = slices.Clone(calls[1+random.IntN(len(calls)-1)])
		}
		if i >= len(calls) && impatient {
			c.patience, c.deadline = oneOf(random, 200*time.Millisecond, 2*time.Second), random.IntN(2) == 0
		}
		if withQuota && random.IntN(2) == 0 {
			c.takes = append(c.takes, s.quota.take(1))
		}
		random.Shuffle(len(c.takes), func(i, j int) { c.takes[i], c.takes[j] = c.takes[j], c.takes[i] })
		s.callers = append(s.callers, c)
	}
	return s
}

// chooseCalls adds the keys of the scenario's shape, and returns the calls for them. The first call may
// be large, and has only one caller.
func (s *waitScenario) chooseCalls(random *rand.Rand) (calls [][]stint.Take) {
	base := oneOf(random, stint.Limit{Events: 1, Per: 250 * time.Millisecond}, stint.PerSecond(4), stint.PerSecond(10), stint.Limit{Events: 30, Per: 2 * time.Second})
	limit := func(name string, times int64) stint.Limit {
		l := stint.Limit{Name: name, Events: times * base.Events, Per: base.Per, Mode: s.mode, Algorithm: oneOf(random, nodetest.Algorithms...)}
		if l.Algorithm == stint.TokenBucket && random.IntN(3) == 0 {
			l.Burst = times
		}
		if len(s.keys) > 0 && random.IntN(6) == 0 {
			l.Mode = stint.Shared
		}
		return l
	}
	large := func(k waitKey) int64 { return oneOf(random, 1, max(k.capacity()/3, 1)) }

	switch s.shape {
	case oneKey:
		k := s.addKey(limit("only", oneOf[int64](random, 1, 1, 4)), "account")
		return [][]stint.Take{{k.take(large(k))}, {k.take(1)}, {k.take(min(2, k.capacity()))}}
	case requestsAndTokens:
		tokens, requests := s.addKey(limit("tokens", 100), "account"), s.addKey(limit("requests", 2), "account")
		for _, n := range []int64{max(large(tokens), 100), 100, 70} {
			calls = append(calls, []stint.Take{requests.take(1), tokens.take(n)})
		}
	case tightTenants, tightCommonKey:
		times := int64(1)
		if s.shape == tightTenants {
			times = 6
		}
		common := s.addKey(limit("common", times), "account")
		tenant := limit("tenant", 1)
		for _, name := range []string{"ann", "bob", "eve"} {
			calls = append(calls, []stint.Take{common.take(1), s.addKey(tenant, name).take(1)})
		}
	case overlappingCalls:
		a, b := s.addKey(limit("a", 1), "ann"), s.addKey(limit("b", 1), "bob")
		return [][]stint.Take{{a.take(large(a)), b.take(1)}, {a.take(1), b.take(1)}, {a.take(1)}, {b.take(1)}}
	}
	return calls
}

// addModelCallers adds the limits of an account with a language model's API, and the same number of patient workers
// on every node. The first model's tokens are scarce, and one call for each of its workers takes most of a minute's.
func (s *waitScenario) addModelCallers(random *rand.Rand) {
	s.size = min(s.size, 5) // minutes of ten nodes' gossip are slow to simulate
	algorithm := stint.TokenBucket
	if random.IntN(3) > 0 {
		algorithm = oneOf(random, nodetest.Algorithms...)
	}
	perMinute := func(name string, events int64) waitKey {
		return s.addKey(stint.PerMinute(events).WithAlgorithm(algorithm).WithMode(s.mode).WithName(name), "account")
	}
	tokens, requests := perMinute("tokens", 30000), perMinute("requests", oneOf[int64](random, 100, 200))
	for node := range s.size {
		typical := oneOf[int64](random, 1000, 2000, 2500)
		for range 12 / s.size {
			n := typical*3/4 + random.Int64N(typical/2)
			s.callers = append(s.callers, &waitCaller{node: node, takes: []stint.Take{requests.take(1), tokens.take(n)}})
		}
	}
	if s.shape == oneModel {
		return
	}
	second := []stint.Take{requests.take(1)}
	if random.IntN(2) == 0 {
		second = append(second, perMinute("other-tokens", 200000).take(500))
	}
	for i := range 2 * s.size {
		s.callers = append(s.callers, &waitCaller{node: i % s.size, takes: second})
	}
}

func (s *waitScenario) addKey(l stint.Limit, key string) waitKey {
	s.keys = append(s.keys, waitKey{l, key})
	return waitKey{l, key}
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (s *waitScenario) String() string {
	text := fmt.Sprintf("%s, %v mode, %d nodes: %v", s.shape, s.mode, s.size, s.keys)
	for i, c := range s.callers {
		text += fmt.Sprintf("\ncaller %d on node %d, patience %v, deadline %v:", i, c.node, c.patience, c.deadline)
		for _, take := range c.takes {
			text += fmt.Sprintf(" %s/%s×%d", take.Limit.Name, take.Key, take.N)
		}
	}
	return text
}

// largest returns the most events that a call takes from k.
func (s *waitScenario) largest(k waitKey) (n int64) {
	for _, c := range s.callers {
		n = max(n, c.needs(k))
	}
	return n
}

// round returns the time in which the keys can serve every caller once. Nodes get equal shares of a key, so
// that is the time for every node to get what the busiest needs, and the rest of a period.
//
// A bucket has no period to wait out, and gives nodes equal numbers of calls. In the shapes per minute, all nodes have
// as many callers, so its round is the time in which it refills one call of each.
func (s *waitScenario) round() (longest time.Duration) {
	for _, k := range s.keys {
		needs := make(map[int]int64) // by node
		var busiest, total int64
		for _, c := range s.callers {
			if n := c.needs(k); n > 0 {
				needs[c.node] += n
				total += n
				busiest = max(busiest, needs[c.node])
			}
		}
		round := k.limit.Per + k.timeFor(busiest*int64(len(needs)))
		if s.shape.isPerMinute() && k.isBucket() {
			round = k.timeFor(total)
		}
		longest = max(longest, round)
	}
	return longest
}

// timing returns how long the callers run, and how much of that is left out of the rate, because the initial bursts would
// hide a loss. The run outlasts the longest wait that is allowed, and measures whole periods of a window or log.
func (s *waitScenario) timing(rounds time.Duration) (warmUp, length time.Duration) {
	const burstsGone = 4 * time.Second
	switch {
	case !s.shape.isPerMinute():
		return burstsGone, burstsGone + max(20*time.Second, (rounds+1)*s.round()).Truncate(2*time.Second)
	case s.keys[0].isBucket():
		return burstsGone, burstsGone + (rounds+1)*s.round()
	}
	return time.Minute, (rounds*s.round() + 90*time.Second).Truncate(time.Minute)
}

// waitBounds is what a scenario must achieve.
type waitBounds struct {
	everyRate, bestRate float64       // shares of the possible rate: for every patient caller, and for at least one
	rounds              time.Duration // the longest wait, as a multiple of [waitScenario.round]
	share               float64       // the least that a node gets of an equal share, in the shapes per minute
	refundedCalls       int64         // how many calls may leave a leaky bucket early
}

// expectedBounds returns 90% of the possible rate, a wait of three rounds and the mode's overshoot bound, except for
// the combinations that are known to miss those. Their bounds leave a margin below the worst measured result.
func (s *waitScenario) expectedBounds() waitBounds {
	b := waitBounds{everyRate: 0.9, bestRate: 0.9, rounds: 3}

	// Every node has a backlog of the same number of calls, so the bounds can be closer.
	// Measured with one model: one round, and 83% of an equal share.
	if s.shape == oneModel {
		b.rounds, b.share = 2, 0.6
	}

	// A call for two keys keeps its turn at one while it lines up for the other, or callers of a single key would
	// starve it. The first key is idle meanwhile. The call first tries to do without that, which makes its wait longer.
	// Measured: 33% at one key while the other is fully used, and 4.7 rounds.
	if s.shape == overlappingCalls {
		b.everyRate, b.rounds = 0.15, 6
	}

	// A model's call keeps its turn at the requests in the same way, and the second kind of call waits behind it.
	// A token bucket saves the idle time as burst, but a leaky bucket or a log loses it.
	// Measured: 38% of the requests under a leaky bucket, and 68% under a log.
	//
	// A call that has released its tokens takes them without a turn, so the nodes' shares are less even.
	// Measured: 2.5 rounds, and 40% of an equal share.
	if s.shape == twoModels {
		b.share = 0.25
		switch s.keys[0].limit.Algorithm {
		case stint.LeakyBucket:
			b.everyRate = 0.3
		case stint.SlidingLog:
			b.everyRate = 0.55
		}
	}

	// Each node books a place in a leaky bucket. One that is given up stays empty if another node has booked behind it.
	// Measured: 95%, but few seeds have many callers that give up.
	if s.size > 1 && s.givesUpPlaces() {
		b.everyRate, b.bestRate = min(b.everyRate, 0.4), 0.4
	}

	// The last place is refunded instead. If another node's take arrives between that check and the refund, its time is assigned again.
	// Measured: one call.
	if (s.givesUpPlaces() || s.shape == twoModels) && s.size > 1 {
		b.refundedCalls = 2
	}
	return b
}

// givesUpPlaces reports whether a caller can leave a place in a leaky bucket, because its patience ends or
// other callers have exhausted its second key.
func (s *waitScenario) givesUpPlaces() bool {
	isLeaky := func(take stint.Take) bool { return take.Limit.Algorithm == stint.LeakyBucket }
	return slices.ContainsFunc(s.callers, func(c *waitCaller) bool {
		return (c.patience > 0 || s.shape == overlappingCalls) && slices.ContainsFunc(c.takes, isLeaky)
	})
}
