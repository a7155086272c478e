package differential_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// TestSimultaneous changes every key on several nodes at the same instant, without faults. The nodes
// must come to agree, on counts that are off by at most the amounts of those operations.
func TestSimultaneous(t *testing.T) {
	for _, m := range []modeSamples{ // with the measured errors of the quick and sweep samples
		{stint.Shared, samples{sample{4, 16.5}, sample{16, 15}, sample{100, 17}}}, // 13.1%, 12.2%
		{stint.Owner, samples{sample{4, 1.3}, sample{16, 1}, sample{100, 2.2}}},   // 0.6% to 0.9% in both
		{stint.Auto, samples{sample{2, 8}, sample{16, 7}, sample{100, 17}}},       // 5.2%, 4.6%
	} {
		t.Run(m.mode.String(), func(t *testing.T) {
			newEnvironment(t, m.mode).runSample(t, simultaneous, m.samples)
		})
	}
}

// simultaneous returns a script in which two operations on each key cross each other, and sometimes
// a take, a change of the limit or the end of an override.
func simultaneous(seed int) script {
	const keys = 24 // per limit
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	s := script{
		seed: seed, startsAt: defaultStart,
		bothSides: true, lingers: true, simultaneous: true, slowLink: oneIn(2),
	}
	for i, rates := range families[:slotFamily] {
		s.limits = append(s.limits, namedRate{limitName(i), choose(random, rates...)})
	}
	operation := func(a action, counter, host int) step {
		op := step{action: a, counter: nthCounter(counter, keys), host: host, hurried: true}
		switch a {
		case take, hold, refund:
			op.n = choose[int64](random, 1, 23, 50, 110, 170, 290, 430, 900)
		case charge, settle:
			op.n = choose[int64](random, 1, 23, 50, 110, 170, 430, 900, 5000)
		case override:
			op.rate = choose(random, slices.Concat(families[counter/keys], []string{"blocked", "unlimited"})...)
		}
		if a == hold {
			op.duration = time.Hour
		}
		return op
	}
	pauses := [...]time.Duration{300 * time.Millisecond, 3 * time.Second, 300 * time.Millisecond, time.Second}
	var rounds [len(pauses)][]step
	for c := range slotFamily * keys {
		possible := []action{take, hold, charge, refund, reset, override}
		if oneIn(2) {
			op := operation(override, c, random.IntN(3))
			if oneIn(3) {
				op.duration = pauses[0] + pauses[1] + pauses[2] + linkDelay // it ends while the last round is in flight
			}
			rounds[0], possible = append(rounds[0], op), append(possible, removeOverride)
		}
		if !oneIn(4) {
			rounds[1] = append(rounds[1], operation(take, c, random.IntN(3)))
		}
		if oneIn(2) {
			rounds[2], possible = append(rounds[2], operation(hold, c, random.IntN(3))), append(possible, settle, release)
		}
		hosts := random.Perm(3)
		a, b := choose(random, possible...), choose(random, possible...)
		rounds[3] = append(rounds[3], operation(a, c, hosts[0]), operation(b, c, hosts[1]))
		if oneIn(3) {
			rounds[3] = append(rounds[3], operation(take, c, hosts[2]))
		}
	}
	for l, rates := range families[:slotFamily] {
		if oneIn(4) {
			rounds[3] = append(rounds[3], step{action: setLimit, counter: counterID{limit: limitName(l)}, rate: choose(random, rates...)})
		}
	}
	for i, round := range rounds {
		s.steps = append(append(s.steps, round...), step{action: sleep, duration: pauses[i]})
	}
	return s
}

func choose[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }
