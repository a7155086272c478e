package httplimit

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
)

func TestWhichRequestsCanBePaced(t *testing.T) {
	node := alone(t)
	leaky := Ruling{limiter: node.Limiter(stint.PerSecond(1).WithAlgorithm(stint.LeakyBucket))}
	quota := Ruling{limiter: node.Limiter(stint.PerDay(100))}
	unknown := Ruling{} // only the taker knows the algorithm
	dryRun := func(r Ruling) Ruling {
		r.DryRun = true
		return r
	}
	withTakeAll, withoutTakeAll := struct{ *stint.Node }{node}, takerFunc(node.Take)
	for name, tt := range map[string]struct {
		taker   stint.Taker
		rulings []Ruling
		held    bool
		want    bool
	}{
		"leaky bucket":                  {taker: node, rulings: []Ruling{leaky}, want: true},
		"leaky bucket first":            {taker: node, rulings: []Ruling{leaky, quota}, want: true},
		"leaky bucket last":             {taker: node, rulings: []Ruling{quota, leaky}, want: true},
		"no leaky bucket":               {taker: node, rulings: []Ruling{quota}},
		"leaky bucket is a dry run":     {taker: node, rulings: []Ruling{quota, dryRun(leaky)}},
		"limit of an Ask":               {taker: node, rulings: []Ruling{unknown}, want: true},
		"limits of a daemon":            {taker: withTakeAll, rulings: []Ruling{quota, quota}, want: true},
		"hold":                          {taker: node, rulings: []Ruling{leaky, quota}, held: true},
		"one limit without TakeAll":     {taker: withoutTakeAll, rulings: []Ruling{unknown}, want: true},
		"and a dry run without TakeAll": {taker: withoutTakeAll, rulings: []Ruling{unknown, dryRun(unknown)}, want: true},
		"two limits without TakeAll":    {taker: withoutTakeAll, rulings: []Ruling{unknown, unknown}},
		"two limits with TakeAll":       {taker: withTakeAll, rulings: []Ruling{unknown, unknown}, want: true},
		"only dry runs":                 {taker: withTakeAll, rulings: []Ruling{dryRun(unknown)}},
	} {
		checker, err := NewChecker(tt.taker, Options{})
		if err != nil {
			t.Fatal(err)
		}
		a := Admission{m: checker.m, verdict: Verdict{Rulings: tt.rulings}, held: tt.held}
		if got := a.canPace(); got != tt.want {
			t.Errorf("%s: canPace = %v, want %v", name, got, tt.want)
		}
	}
}

func TestWhichBucketAPacedRequestWaitsFor(t *testing.T) {
	leaky, quota := stint.PerSecond(1).WithAlgorithm(stint.LeakyBucket), stint.PerDay(100)
	denial := func(l stint.Limit, wait time.Duration) Ruling {
		return Ruling{Policy: l, Decision: stint.Decision{RetryAfter: wait}, decided: true}
	}
	second, minute := denial(leaky, time.Second), denial(leaky, time.Minute)
	allowed := Ruling{Policy: quota, Decision: stint.Decision{OK: true}, decided: true}
	dryRun, banned := denial(quota, time.Hour), minute
	dryRun.DryRun, banned.Banned = true, true
	for name, tt := range map[string]struct {
		rulings []Ruling
		index   int
		wait    time.Duration
	}{
		"fullest first":      {[]Ruling{minute, second}, 0, time.Minute},
		"fullest last":       {[]Ruling{second, minute}, 1, time.Minute},
		"equally full":       {[]Ruling{second, second}, 0, time.Second},
		"no RetryAfter":      {[]Ruling{denial(leaky, 0)}, 0, time.Microsecond},
		"an allowed limit":   {[]Ruling{allowed, second}, 1, time.Second},
		"an unchecked limit": {[]Ruling{second, {Policy: quota}}, 0, time.Second},
		"a denied dry run":   {[]Ruling{second, dryRun}, 0, time.Second},
		"a spent quota":      {[]Ruling{second, denial(quota, time.Hour)}, -1, 0},
		"a ban":              {[]Ruling{second, banned}, -1, 0},
		"above the burst":    {[]Ruling{second, denial(leaky, stint.Never)}, -1, 0},
	} {
		if index, wait := fullestBucket(tt.rulings); index != tt.index || wait != tt.wait {
			t.Errorf("%s: got ruling %d and %v, want %d and %v", name, index, wait, tt.index, tt.wait)
		}
	}
}

// pacedKey returns an undecided ruling for one key of a leaky bucket.
func pacedKey(key string) *Ruling {
	return &Ruling{Policy: stint.PerSecond(1).WithAlgorithm(stint.LeakyBucket).WithName("paced"), Key: key}
}

func TestNewPacedRequestQueuesOnlyBehindOthers(t *testing.T) {
	busy, idle, dryRun := *pacedKey("busy"), *pacedKey("idle"), *pacedKey("busy")
	dryRun.DryRun = true
	for name, tt := range map[string]struct {
		rulings []Ruling
		queues  bool
	}{
		"the same bucket":   {[]Ruling{busy}, true},
		"its second bucket": {[]Ruling{idle, busy}, true},
		"another bucket":    {[]Ruling{idle}, false},
		"a dry run":         {[]Ruling{dryRun}, false},
	} {
		var b backlog
		first, next := backlogTurn{backlog: &b}, backlogTurn{backlog: &b}
		first.join(t.Context(), busy.bucket())
		next.joinEarlier(t.Context(), tt.rulings)
		if queues := next.waiter != nil; queues != tt.queues || queues && next.waiter.AtFront() {
			t.Errorf("%s: in a queue: %v, want %v, and not at its front", name, queues, tt.queues)
		}
	}
}

func TestEmptyBacklogCostsNoAllocation(t *testing.T) {
	turn, rulings := backlogTurn{backlog: new(backlog)}, []Ruling{*pacedKey("k")}
	if n := testing.AllocsPerRun(10, func() { turn.joinEarlier(t.Context(), rulings) }); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

func TestPacedRequestIsInTheQueueThatItJoinedLast(t *testing.T) {
	var b backlog
	ann, bob := backlogTurn{backlog: &b}, backlogTurn{backlog: &b}
	join := func(step string, turn *backlogTurn, key string, wantBehind bool) {
		if behind := turn.join(t.Context(), pacedKey(key).bucket()); behind != wantBehind {
			t.Errorf("%s: behind others: %v, want %v", step, behind, wantBehind)
		}
	}
	join("ann arrives", &ann, "x", false)
	join("bob arrives", &bob, "x", true)
	join("ann keeps the front", &ann, "x", false)
	ann.leave()
	join("ann comes back", &ann, "x", true)
	join("bob moves", &bob, "y", false)
	join("ann follows", &ann, "y", true)
}
