package differential_test

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strings"
	"time"

	"pgregory.net/rapid"
)

const (
	hostCount = 4
	day       = 24 * time.Hour
)

// A seed generates another script for each value of these.
var (
	keyCount = 3  // per limit
	dense    bool // most operations are holds and overrides, whose combinations are the hardest
)

// A script is the input of one run. It stays valid when steps are removed, because a run skips
// those that do not apply.
type script struct {
	seed      int
	startsAt  time.Time
	lingers   bool // the run waits for routine repair before it ends
	defaults  bool // nodes use the default intervals
	slowLink  bool // between A and C
	bothSides bool // nodes act even if they lack earlier updates
	limits    []string
	steps     []step

	simultaneous bool // steps do not wait for a change of definition to be well away
}

type action string

// Operations.
const (
	take           action = "take"
	takeAll        action = "take-all"
	peek           action = "peek"
	hold           action = "hold"
	settle         action = "settle"
	release        action = "release"
	renew          action = "renew"
	reserve        action = "reserve"
	cancel         action = "cancel"
	wait           action = "wait"
	charge         action = "charge"
	refund         action = "return"
	reset          action = "reset"
	ban            action = "ban"
	unban          action = "unban"
	override       action = "override"
	removeOverride action = "remove-override"
)

// Events that affect whole nodes.
const (
	setLimit  action = "set-limit"
	sleep     action = "sleep"
	join      action = "join"    // without a state file
	restore   action = "restore" // from the state file, if there is one
	leave     action = "leave"
	crash     action = "crash"
	shutdown  action = "shutdown" // of all nodes, for a duration
	partition action = "partition"
	breakLink action = "break-link"
	heal      action = "heal"
)

type step struct {
	action   action
	host     int // an operation moves on to the next host if this one cannot act
	counter  int // limit × keyCount + key
	other    int // a second host or counter, or which hold or reservation
	n        int64
	duration time.Duration
	rate     string
	// temporary makes override and removeOverride act on the temporary override.
	temporary bool
	// hurried skips the wait for failure detection after a fault and, if both sides act, the wait
	// for replication before the step.
	hurried bool
}

func hostName(i int) string    { return string(rune('A' + i)) }
func limitName(i int) string   { return fmt.Sprint("l", i) }
func keyName(i int) string     { return fmt.Sprint("k", i%keyCount) }
func counterName(i int) string { return limitName(i/keyCount) + "/" + keyName(i) }

// abrupt reports whether s is a fault that peers have to detect.
func (s step) abrupt() bool {
	return s.action == crash || s.action == partition || s.action == breakLink
}

// affects reports whether s can affect the counters in [from, to).
func (s step) affects(from, to int) bool {
	switch s.action {
	case sleep, join, restore, leave, crash, shutdown, partition, breakLink, heal:
		return true
	case setLimit:
		return from < s.counter+keyCount && s.counter < to
	}
	return from <= s.counter && s.counter < to || s.action == takeAll && from <= s.other && s.other < to
}

func (s step) String() string {
	words := []any{s.action}
	switch s.action {
	case sleep, shutdown, heal:
	case join, restore, leave, crash:
		words = append(words, hostName(s.host))
	case partition, breakLink:
		words = append(words, hostName(s.host))
		if s.other != s.host {
			words = append(words, hostName(s.other))
		}
	case setLimit:
		words = append(words, limitName(s.counter/keyCount))
	case takeAll:
		words = []any{hostName(s.host) + ":", s.action, counterName(s.counter), counterName(s.other)}
	case settle, release, renew, cancel:
		words = []any{hostName(s.host) + ":", s.action, counterName(s.counter), fmt.Sprint("#", s.other)}
	default:
		words = []any{hostName(s.host) + ":", s.action, counterName(s.counter)}
	}
	if s.n != 0 {
		words = append(words, s.n)
	}
	if s.rate != "" {
		words = append(words, "to", s.rate)
	}
	if s.duration != 0 {
		words = append(words, "for", s.duration)
	}
	if s.temporary {
		words = append(words, "(temporary)")
	}
	if s.hurried {
		words = append(words, "(hurried)")
	}
	return strings.TrimSpace(fmt.Sprintln(words...))
}

// families lists rates that can override each other. Every period is a multiple of a minute.
var families = [][]string{
	{"1000/720h", "1000/10m", "1000/day", "500/h burst=2000", "100/min burst=600", "5000/day"},
	withOption("algorithm=leaky-bucket", "1000/day", "1000/10m", "2000/720h"),
	withOption("algorithm=fixed-window", "1000/720h", "1000/min", "2000/day", "500/day"),
	withOption("algorithm=sliding-window", "1000/720h", "1000/10m", "2000/day", "500/day"),
	logFamily: withOption("algorithm=sliding-log", "1000/720h", "1000/min", "2000/day", "250/day"),
	{
		"1000/month calendar=month", "2000/month calendar=month anchor=17", "5000/month calendar=month anchor=31",
		"500/day calendar=day zone=Europe/Paris", "1000/week calendar=week",
	},
	slotFamily: withOption("algorithm=concurrency", "5", "2", "10"),
}

const logFamily, slotFamily = 4, 6

func withOption(option string, rates ...string) []string {
	for i := range rates {
		rates[i] += " " + option
	}
	return rates
}

// generator builds a script.
type generator struct {
	script
	t        *rapid.T
	family   []int            // by limit
	followUp map[int][]action // by counter: operations that end what earlier ones began
}

func generate(seed int) script {
	s := rapid.Custom(func(t *rapid.T) script {
		g := generator{t: t, followUp: make(map[int][]action)}
		g.build()
		return g.script
	}).Example(seed)
	s.seed = seed
	if seed < firstPinnedSeed || seed > lastPinnedSeed {
		s.steps = withTemporaries(s.steps, rand.New(rand.NewPCG(uint64(seed), 0)))
	}
	return s
}

// Seeds in this range have no temporary overrides, because TestRareScripts relies on their scripts.
const firstPinnedSeed, lastPinnedSeed = 100_000, 999_999

// withTemporaries makes some overrides temporary, mostly on top of a regular one. It has its own
// generator, so that a seed's other steps stay the same.
func withTemporaries(steps []step, random *rand.Rand) (out []step) {
	has := make(map[int]bool) // by counter
	for _, s := range steps {
		switch {
		case s.action == override && s.duration > 0 && random.IntN(3) > 0:
			if rates := families[s.counter/keyCount]; random.IntN(4) > 0 {
				out = append(out, step{action: override, host: s.host, counter: s.counter, rate: rates[random.IntN(len(rates))]})
			}
			s.temporary, has[s.counter] = true, true
		case s.action == removeOverride && has[s.counter]:
			s.temporary = random.IntN(2) == 0
		}
		out = append(out, s)
	}
	return out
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
		g.limits = append(g.limits, pick(g, rates...))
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
	g.add(step{action: setLimit, counter: l * keyCount, rate: g.rate(l)})
}

func (g *generator) rate(limit int) string {
	if g.oneIn(3) {
		return pick(g, "unlimited", "blocked")
	}
	return pick(g, families[g.family[limit]]...)
}

func (g *generator) operation(c int) step {
	s := step{host: g.intN(hostCount), counter: c, hurried: g.bothSides && g.oneIn(4)}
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
		s.other = min(c+pick(g, 0, 1, keyCount), slotFamily*keyCount-1)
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
			s.duration = lifetime()
		}
		then(removeOverride)
	}
	return s
}
