// Package streamtest plays random streams with reported costs, and compares a key's usage with a model of the rules
// in package cost. A seed gives the same stream to a meter and to the middleware in each mode.
package streamtest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// Limits returns limits whose capacity no stream reaches. The bucket refills one event a second.
func Limits() []stint.Limit {
	return []stint.Limit{
		{Name: "bucket", Events: 3600, Per: time.Hour, Burst: 1e6},
		{Name: "fixed", Events: 1e6, Per: 20 * time.Minute, Algorithm: stint.FixedWindow},
		{Name: "sliding", Events: 1e6, Per: 20 * time.Minute, Algorithm: stint.SlidingWindow},
		{Name: "short", Events: 1e6, Per: 5 * time.Minute, Algorithm: stint.FixedWindow},
	}
}

// A Fault is what happens to calls to the backend.
type Fault int

// Faults.
const (
	NoFault      Fault = iota
	LoseRequest        // the call fails without an effect
	LoseResponse       // the call has its effect, and then fails
)

// A Target is an unused key, and a way to run a stream under it.
type Target struct {
	Limiter *stint.Limiter // of one of [Limits]; reads the usage, resets it, and charges for other requests
	Key     string
	// Serve holds the estimate, calls handler, and finishes the stream at its last report.
	Serve      func(estimate int64, handler func(report func(total int64)))
	SeesResets bool        // otherwise the key is never reset
	SetFault   func(Fault) // may be nil
}

// Play runs the stream of seed, for up to an hour of virtual time. It checks the usage after each checkpoint, and at the end.
func Play(t testing.TB, seed uint64, target Target) {
	const interval = 10 * time.Second // of checkpoints
	rng := rand.New(rand.NewPCG(seed, 1))
	amount := func() int64 { return 500 * rng.Int64N(9) }
	// Checkpoints come 2 s into each interval and other steps 4 s later, so no delay changes their order or their window.
	start := time.Now().Truncate(20 * time.Minute).Add(time.Duration(120+rng.IntN(120))*interval + 2*time.Second)
	time.Sleep(time.Until(start))
	p := player{TB: t, Target: target, seed: seed}
	p.model = model{key: key{limit: target.Limiter.Limit(), now: start}, estimate: 2000 + amount()}
	p.chargeOthers(amount() * rng.Int64N(2))
	p.hold = p.add(p.estimate, false)

	var total int64
	target.Serve(p.estimate, func(report func(int64)) {
		for i := range rng.IntN([]int{6, 130, 360}[rng.IntN(3)]) {
			fault := Fault(rng.IntN(3))
			if target.SetFault == nil || p.unconfirmed != nil { // a longer outage would let the hold expire
				fault = NoFault
			}
			p.setFault(fault)
			p.sleepUntil(start.Add(time.Duration(i+1) * interval))
			p.checkpoint(total, fault)
			p.sleepUntil(p.now.Add(4 * time.Second))
			p.setFault(NoFault)
			if !p.expect(p.used()) {
				return
			}
			switch step := rng.IntN(min(5+5*i, 120)); {
			case step < 3:
				total = max(total+amount()-1500, 0)
				p.note("report", total)
				report(total)
			case step == 3:
				p.chargeOthers(amount())
			case step == 4 && target.SeesResets:
				p.note("reset", 0)
				_, err := target.Limiter.Reset(t.Context(), target.Key)
				p.check(err)
				p.entries = nil
			}
		}
		p.sleepUntil(p.now.Add(time.Second))
		total = []int64{0, total / 2, total, total + amount()}[rng.IntN(4)]
		p.note("finish", total)
		report(total)
	})
	want := p.finish(total)
	time.Sleep(300 * time.Millisecond) // for replication
	p.expect(want)
}

type player struct {
	testing.TB
	Target
	model
	seed  uint64
	steps []string
}

func (p *player) note(step string, n int64) {
	p.steps = append(p.steps, fmt.Sprint(p.now.Format(time.TimeOnly), " ", step, " ", n))
}

func (p *player) check(err error) {
	if err != nil {
		p.Error(err)
	}
}

func (p *player) setFault(f Fault) {
	if p.SetFault != nil {
		p.SetFault(f)
	}
}

func (p *player) sleepUntil(at time.Time) {
	time.Sleep(time.Until(at))
	p.advance(at)
}

func (p *player) chargeOthers(n int64) {
	p.note("others use", n)
	_, err := p.Limiter.Charge(p.Context(), p.Key, n)
	p.check(err)
	p.add(n, false)
}

// expect compares the usage. A fixed window is exact. The others regain events while calls are in flight, which the
// model ignores. All amounts are multiples of 250, so the tolerance hides none.
func (p *player) expect(want float64) bool {
	tolerance := 10.0
	if p.limit.Algorithm == stint.FixedWindow {
		tolerance = 0
	}
	u, err := p.Limiter.Usage(p.Context(), p.Key)
	p.check(err)
	if math.Abs(float64(u.Used)-want) > tolerance {
		p.Errorf("seed %d, %v, estimate %d: %d used at %s, want %.0f, after:\n%s",
			p.seed, p.limit, p.estimate, u.Used, p.now.Format(time.TimeOnly), want, strings.Join(p.steps, "\n"))
		return false
	}
	return true
}
