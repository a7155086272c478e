package strict

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/window"
)

// model is one key under one limit, counted in memory by the packages that nodes count by.
type model struct {
	limit  stint.Limit
	bucket bucket.Limit
	state  bucket.State
	window window.Limit
	counts window.State
	log    window.LogLimit
	events window.Log
}

func newModel(l stint.Limit) *model {
	m := &model{limit: l}
	switch l.Algorithm {
	case stint.FixedWindow:
		m.window = window.NewFixed(l.Events, int64(l.Per))
	case stint.SlidingWindow:
		m.window = window.NewSliding(l.Events, int64(l.Per))
	case stint.SlidingLog:
		m.log = window.NewLog(l.Events, int64(l.Per))
	default:
		m.bucket = bucket.New(l.Events, int64(l.Per), cmp.Or(l.Burst, l.Events))
	}
	return m
}

func (m *model) isBucket() bool {
	return m.limit.Algorithm == stint.TokenBucket || m.limit.Algorithm == stint.LeakyBucket
}

// take returns the response to a take of n at now (ns). If do is true, an allowed take is
// applied.
func (m *model) take(now, n int64, do bool) (a stint.StoreAnswer) {
	var retry int64
	switch {
	case m.isBucket():
		after, ok := m.bucket.Take(m.state, now, n)
		if a.OK = ok; !ok {
			retry = m.bucket.RetryAfter(m.state, now, n)
		} else if m.limit.Algorithm == stint.LeakyBucket {
			a.Delay = roundedWait(max(m.bucket.ResetAfter(after, now)-m.bucket.Interval(n), 0))
		}
		if ok && do {
			m.state = after
		}
		a.Remaining, a.ResetAfter = m.bucket.Remaining(m.state, now), roundedWait(m.bucket.ResetAfter(m.state, now))
	case m.limit.Algorithm == stint.SlidingLog:
		retry = m.log.RetryAfter(m.events, now, n)
		if retry == 0 && do {
			m.log.Take(&m.events, now, n)
		}
		a.Remaining, a.ResetAfter = m.log.Remaining(m.events, now), roundedWait(m.log.ResetAfter(m.events, now))
	default:
		f := m.window.Frame(now)
		retry = m.window.RetryAfter(m.counts, f, now, n)
		if retry == 0 && do {
			m.window.Take(&m.counts, f, now, n)
		}
		a.Remaining, a.ResetAfter = m.window.Remaining(m.counts, f, now), roundedWait(m.window.ResetAfter(m.counts, f, now))
	}
	a.OK, a.RetryAfter = retry == 0, roundedWait(retry)
	return a
}

// give gives n events of the present back, all if n is math.MaxInt64.
func (m *model) give(now, n int64) int64 {
	switch {
	case m.isBucket():
		n = min(n, m.bucket.Used(m.state, now))
		m.state, _ = m.bucket.Charge(m.state, now, m.bucket.Extend(bucket.Run{}, now, -n), 0)
		if m.state.At < now {
			m.state = bucket.State{At: now}
		}
	case m.limit.Algorithm == stint.SlidingLog:
		n = min(n, m.log.Used(m.events, now))
		m.log.Charge(&m.events, now, now, -n)
	default:
		f := m.window.Frame(now)
		used := m.window.Used(m.counts, f, now)
		m.window.Roll(&m.counts, f)
		if n == math.MaxInt64 {
			m.counts.Counts = [3]int64{}
			return used
		}
		n = min(n, m.counts.Counts[0])
		m.counts.Counts[0] -= n
	}
	return n
}

// charge adds what was spent elsewhere at a time.
func (m *model) charge(now, at, n int64) {
	switch {
	case m.isBucket():
		m.state, _ = m.bucket.Charge(m.state, now, m.bucket.RunFrom(n, at), m.bucket.DebtStale())
	case m.limit.Algorithm == stint.SlidingLog:
		m.log.Charge(&m.events, now, at, n)
	default:
		from := m.window.Frame(at).From
		m.window.Charge(&m.counts, m.window.Frame(now), from, int64(m.limit.Per), n)
	}
}

// modelled are limits whose periods a log's grains divide.
var modelled = []stint.Limit{
	{Events: 10, Per: 12800 * time.Millisecond},
	{Events: 7, Per: 3 * time.Second, Burst: 12},
	{Events: 999_983, Per: time.Second},
	{Events: 700_000_000, Per: time.Second, Burst: 100_000},
	{Events: 1_000_000_000_000_000_000, Per: 24 * time.Hour},
	{Events: math.MaxInt64, Per: 128 * time.Second},
	{Events: 1, Per: 30 * time.Second},
	{Events: 400, Per: 1280 * time.Millisecond},
}

// TestModel compares random operations on every algorithm with packages bucket and window, to
// the event and the microsecond. It covers each script's fast path and general path.
func TestModel(t *testing.T) {
	testkit.Long(t)
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	rnd := testkit.Rand(t)
	stride := testkit.Size(4, 1, 1) // every algorithm and every limit, but not every pair
	for i, a := range algorithms {
		for j := i % stride; j < len(modelled); j += stride {
			l := modelled[j]
			if l.Algorithm = a; l.Burst != 0 && a != stint.TokenBucket && a != stint.LeakyBucket {
				l.Burst = 0
			}
			if newModel(l).isBucket() && l.Events == math.MaxInt64 {
				continue // its T is rounded up
			}
			for _, slow := range []bool{false, true} {
				runModel(t, s, c, rnd, l, slow)
			}
		}
	}
	noneWithoutTTL(t, r)
}

func runModel(t *testing.T, s *Store, c *clock, rnd *rand.Rand, l stint.Limit, slow bool) {
	l.Name = l.String()
	if slow {
		l.Name = "slow-" + strings.NewReplacer(" ", "-", "=", "-").Replace(l.Name)
		defer slowly(s)()
	}
	m, now := newModel(l), int64(1_700_000_000_000_000)
	burst := cmp.Or(l.Burst, l.Events)
	passed, refused := 0, 0
	tooFew := func() bool { return passed < 4 || refused < 2 }
	for i := 0; i < 150 || tooFew() && i < 1500; i++ { // some seeds need more steps to reach a denial
		now += step(rnd, l)
		c.set(now)
		n := 1 + rnd.Int64N(max(burst/3, 1))
		switch rnd.IntN(10) {
		case 0:
			if n = rnd.Int64N(burst) + 1; rnd.IntN(4) == 0 {
				n = math.MaxInt64
			}
			got, err := s.Return(context.Background(), l, "ann", n, 0)
			if want := m.give(now*1000, n); err != nil || got != want {
				t.Fatalf("%v, step %d: Return(%d) = %d, %v, want %d", l, i, n, got, err, want)
			}
		case 1:
			if l.Per%time.Duration(l.Events) != 0 && m.isBucket() {
				continue // a node rounds updates to nanoseconds
			}
			age := rnd.Int64N(int64(l.Per)/1000 + 1)
			owe(t, s, l, n, age, uint64(i+1))
			m.charge(now*1000, (now-age)*1000, n)
		default:
			verb := stint.StoreVerb(rnd.IntN(2))
			want := m.take(now*1000, n, verb == stint.StoreTake)
			got := decide(t, s, stint.StoreAsk{Limit: l, Key: "ann", N: n, Verb: verb})
			if got.Mark == 0 {
				t.Fatalf("%v, step %d: no mark", l, i)
			}
			if got.Mark = 0; got != want {
				t.Fatalf("%v, step %d: %d events, verb %d:\ngot  %+v\nwant %+v", l, i, n, verb, got, want)
			}
			if got.OK {
				passed++
			} else {
				refused++
			}
		}
	}
	if tooFew() {
		t.Errorf("%v: %d passed and %d were refused: too few to compare", l, passed, refused)
	}
}

// slowly has a Store use the script that does everything, until the function is called.
func slowly(s *Store) (quickly func()) {
	one := s.scripts.of
	for i := range s.scripts.of {
		s.scripts.of[i] = s.scripts.all
	}
	return func() { s.scripts.of = one }
}

// TestLogCoarsens: a log of more moments than it has records for.
func TestLogCoarsens(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	l := stint.Limit{Name: "log", Events: 1000, Per: 12800 * time.Millisecond, Algorithm: stint.SlidingLog}
	m, now := newModel(l), int64(1_700_000_000_000_000)
	for i := range 700 {
		now += 20_011
		c.set(now)
		ask := stint.StoreAsk{Limit: l, Key: "ann", N: 2}
		if i%10 == 9 { // how long until many have expired
			ask.Verb, ask.N = stint.StorePeek, 990
		}
		want := m.take(now*1000, ask.N, ask.Verb == stint.StoreTake)
		got := decide(t, s, ask)
		if got.Mark = 0; got != want {
			t.Fatalf("step %d: got\n%+v, want\n%+v", i, got, want)
		}
	}
}

// step is how much later something happens, in µs: often at once, seldom a period.
func step(rnd *rand.Rand, l stint.Limit) int64 {
	per := l.Per.Microseconds() // or how long a burst takes to come back
	if l.Burst > 0 {
		per = max(int64(float64(per)*float64(l.Burst)/float64(l.Events)), 1)
	}
	switch rnd.IntN(16) {
	case 0, 1, 2:
		return 0
	case 3:
		return rnd.Int64N(per + 1)
	}
	return rnd.Int64N(per/32 + 2)
}

func decide(t *testing.T, s *Store, ask stint.StoreAsk) stint.StoreAnswer {
	t.Helper()
	into := make([]stint.StoreAnswer, 1)
	if err := s.Decide(context.Background(), []stint.StoreAsk{ask}, into); err != nil {
		t.Fatal(err)
	}
	return into[0]
}

func owe(t *testing.T, s *Store, l stint.Limit, n, age int64, sequence uint64) {
	t.Helper()
	decide(t, s, stint.StoreAsk{
		Limit: l, Key: "ann", Verb: stint.StorePeek,
		Owed: n, OwedAge: time.Duration(age) * time.Microsecond, Incarnation: 7, Sequence: sequence,
	})
}
