package differential_test

import (
	"fmt"
	"math/bits"
	"regexp"
	"time"

	"pgregory.net/rapid"

	"github.com/stint-go/stint"
)

const defaultKeyCount = 3

// A seed generates another script for each value of these.
var (
	keyCount = defaultKeyCount // per limit
	dense    bool              // most operations are holds and overrides, whose combinations are the hardest
)

func limitName(i int) string { return fmt.Sprint("l", i) }

// nthCounter names the counter with the index limit × keys + key.
func nthCounter(i, keys int) counterID {
	return counterID{limitName(i / keys), fmt.Sprint("k", i%keys)}
}

// families lists rates that can override each other. Every period is a multiple of a minute.
var families = [][]string{
	{"1000/720h", "1000/10m", "1000/day", "500/h burst=2000", "100/min burst=600", "5000/day"},
	withOption("algorithm=leaky-bucket", "1000/day", "1000/10m", "2000/720h"),
	withOption("algorithm=fixed-window", "1000/720h", "1000/min", "2000/day", "500/day"),
	withOption("algorithm=sliding-window", "1000/720h", "1000/10m", "2000/day", "500/day"),
	withOption("algorithm=sliding-log", "1000/720h", "1000/min", "2000/day", "250/day"),
	{
		"1000/month calendar=month", "2000/month calendar=month anchor=17", "5000/month calendar=month anchor=31",
		"500/day calendar=day zone=Europe/Paris", "1000/week calendar=week",
	},
	slotFamily: withOption("algorithm=concurrency", "5", "2", "10"),
}

const slotFamily = 6

func withOption(option string, rates ...string) []string {
	for i := range rates {
		rates[i] += " " + option
	}
	return rates
}

// generator builds a script.
type generator struct {
	script
	t            *rapid.T
	family       []int            // by limit
	followUp     map[int][]action // by counter: operations that end what earlier ones began
	hasTemporary map[int]bool     // by counter
}

func generate(seed int) script {
	s := rapid.Custom(func(t *rapid.T) script {
		g := generator{t: t, followUp: make(map[int][]action), hasTemporary: make(map[int]bool)}
		g.build()
		return g.script
	}).Example(seed)
	s.seed = seed
	return s
}

var multipleOfTen = regexp.MustCompile(`(^\d+|burst=\d+)0\b`)

// adapt returns s for the environment's mode. For mode Auto, it divides rates and amounts by ten, and raises the
// largest cap. Each family then has rates with an owner and without, and plans move keys between the two.
func (e environment) adapt(s script) script {
	if e.mode != stint.Auto {
		return s
	}
	scale := func(rate string) string {
		if rate == "10 algorithm=concurrency" {
			return "200 algorithm=concurrency"
		}
		return multipleOfTen.ReplaceAllString(rate, "$1")
	}
	for i := range s.limits {
		s.limits[i].rate = scale(s.limits[i].rate)
	}
	for i := range s.steps {
		step := &s.steps[i]
		step.rate = scale(step.rate)
		if step.counter.limit != limitName(slotFamily) {
			step.n = (step.n + 9) / 10
		}
	}
	return s
}

var coin = rapid.Bool()

// intN is uniform. Rapid's integers favor small values, which would make rare, slow steps common.
func (g *generator) intN(n int) int {
	for {
		v := 0
		for range bits.Len(uint(n - 1)) {
			v *= 2
			if coin.Draw(g.t, "bit") {
				v++
			}
		}
		if v < n {
			return v
		}
	}
}

func (g *generator) oneIn(n int) bool { return g.intN(n) == 0 }

func pick[T any](g *generator, from ...T) T { return from[g.intN(len(from))] }

func (g *generator) add(s step) { g.steps = append(g.steps, s) }

func (g *generator) build() {
	midnight := time.Date(2000, time.February, pick(g, 1, 1, 10, 17), 0, 0, 0, 0, time.UTC)
	g.startsAt = midnight.Add(-pick(g, 2*time.Second, 5*time.Second, 2*time.Minute, 12*time.Hour+50*time.Second))
	g.defaults, g.slowLink, g.bothSides = g.oneIn(8), g.oneIn(16), g.oneIn(4)
	for i, rates := range families {
		g.family = append(g.family, i)
		g.limits = append(g.limits, namedRate{limitName(i), pick(g, rates...)})
	}
	g.operations(3)
	faults := pick(g, 0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2)
	g.lingers = faults == 0 || g.oneIn(8)
	for range faults {
		if g.oneIn(2) {
			g.networkFault()
		} else {
			g.nodeFault()
		}
		g.operations(pick(g, 1, 2))
	}
}

func (g *generator) networkFault() {
	s := step{action: partition, host: g.intN(3), hurried: g.oneIn(2)}
	s.other = pick(g, s.host, 3)
	if g.oneIn(4) {
		s.action, s.other = breakLink, (s.host+1)%3
	}
	g.add(s)
	g.operations(2)
	if g.oneIn(2) {
		g.nodeFault()
		g.operations(1)
	}
	g.pause()
	g.add(step{action: heal})
}

func (g *generator) nodeFault() {
	first := g.intN(3)
	stop := func(host int) { g.add(step{action: pick(g, leave, leave, crash), host: host, hurried: g.oneIn(2)}) }
	switch g.intN(8) {
	case 0: // scale down
		stop(first)
	case 1: // scale up, or move to another host
		g.add(step{action: join, host: 3})
		g.operations(1)
		if g.oneIn(2) {
			stop(first)
		}
	case 2: // rolling replacement
		for i := range 3 {
			stop((first + i) % 3)
			g.add(step{action: pick(g, join, join, restore), host: (first + i) % 3})
			g.operations(g.intN(2))
		}
	case 3, 4: // full restart, in which one file may be older than the others
		if g.oneIn(2) {
			stop(g.intN(3))
			g.operations(1)
		}
		downtime := pick(g, time.Second, 3*time.Minute, 11*time.Minute, 25*time.Minute, 5*time.Hour, 2*day, 14*day, 35*day)
		g.add(step{action: shutdown, host: g.intN(3), duration: downtime})
		for i := range 3 {
			g.add(step{action: pick(g, restore, restore, restore, join), host: (first + i) % 3})
		}
	default:
		stop(first)
		g.operations(g.intN(3))
		g.pause()
		g.add(step{action: pick(g, join, restore), host: first})
	}
}

// pause lets time pass on running nodes. Simulated seconds are most of the cost of a run.
func (g *generator) pause() {
	switch {
	case g.oneIn(2048):
		g.add(step{action: sleep, duration: pick(g, 4*time.Minute, 11*time.Minute, 21*time.Minute)})
	case g.oneIn(256):
		g.add(step{action: sleep, duration: 70 * time.Second})
	case g.oneIn(8):
		g.add(step{action: sleep, duration: pick(g, 1500*time.Millisecond, 6*time.Second)})
	}
}

// operations adds rounds that use most counters once, so that they share one wait for replication.
func (g *generator) operations(rounds int) {
	for range rounds {
		for c := range len(g.limits) * keyCount {
			if g.oneIn(4) {
				continue
			}
			s := g.operation(c)
			if s.temporary && s.action == override && !g.oneIn(4) { // mostly on top of a regular one
				g.add(step{action: override, host: s.host, counter: s.counter, rate: pick(g, families[g.family[c/keyCount]]...)})
			}
			g.add(s)
			if g.oneIn(16) { // in the same delta
				next := g.operation(c)
				next.host = s.host
				g.add(next)
			}
		}
		if g.oneIn(2) {
			g.limitChange()
		}
	}
}

func (g *generator) limitChange() {
	l := g.intN(len(g.limits))
	if l != slotFamily && g.oneIn(4) {
		g.family[l] = g.intN(slotFamily)
	}
	g.add(step{action: setLimit, counter: counterID{limit: limitName(l)}, rate: g.rate(l)})
}

func (g *generator) rate(limit int) string {
	if g.oneIn(3) {
		return pick(g, "unlimited", "blocked")
	}
	return pick(g, families[g.family[limit]]...)
}

func (g *generator) operation(c int) step {
	s := step{host: g.intN(hostCount), counter: nthCounter(c, keyCount), hurried: g.bothSides && g.oneIn(4)}
	slots := c/keyCount == slotFamily
	switch due := g.followUp[c]; {
	case len(due) > 0 && g.oneIn(3):
		s.action = due[0]
		if !g.oneIn(8) { // otherwise it is repeated
			g.followUp[c] = due[1:]
		}
	case slots:
		s.action = pick(g, hold, hold, hold, hold, renew, renew, peek, reset, ban, override)
	case dense && g.oneIn(2):
		s.action = pick(g, hold, hold, override, override, override)
	default:
		s.action = pick(g, take, take, take, takeAll, peek, hold, hold, hold, reserve, wait, charge, refund, reset, ban, override, override)
	}
	lifetime := func() time.Duration {
		return pick(g, time.Second, 4*time.Second, 2*time.Minute, time.Hour, 3*day, 40*day)
	}
	then := func(a ...action) { g.followUp[c] = append(g.followUp[c], pick(g, a...)) }
	switch s.action {
	case take, takeAll, peek, hold, reserve, wait, refund:
		s.n = pick[int64](g, 1, 23, 50, 110, 170, 290, 430, 900)
	case charge, settle:
		s.n = pick[int64](g, 1, 23, 50, 110, 170, 430, 900, 5000)
	}
	if slots && s.n > 0 {
		s.n = 1 + s.n%3
	}
	switch s.action {
	case takeAll:
		s.second = nthCounter(min(c+pick(g, 0, 1, keyCount), slotFamily*keyCount-1), keyCount)
	case hold:
		s.duration = lifetime()
		then(settle, settle, release)
	case settle, release, cancel:
		s.other = g.intN(4)
	case renew:
		s.other, s.duration = g.intN(4), lifetime()
	case reserve:
		then(cancel)
	case ban:
		s.duration = lifetime()
		then(unban, unban, ban)
	case override:
		s.rate = g.rate(c / keyCount)
		if g.oneIn(2) {
			s.duration, s.temporary = lifetime(), !g.oneIn(3)
		}
		g.hasTemporary[c] = g.hasTemporary[c] || s.temporary
		then(removeOverride)
	case removeOverride:
		s.temporary = g.hasTemporary[c] && g.oneIn(2)
	}
	return s
}
