package table

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
)

// Define is idempotent, makes the limit available to Lookup, and rejects a definition without a
// kind.
func TestDefine(t *testing.T) {
	tab := New(Config{})
	d := tokenBucket(1, second, 10)
	l := define(t, tab, "api", d)
	if again := define(t, tab, "api", d); again != l {
		t.Error("a second Define returned another *Limit, want the same")
	}
	if got := tab.Lookup(ID("api")); got != l {
		t.Errorf("Lookup = %p, want %p", got, l)
	}
	if got := tab.Lookup(ID("other")); got != nil {
		t.Errorf("Lookup of an unknown limit = %p, want nil", got)
	}
	if !l.Defined() || l.ID() != ID("api") || *l.Def() != d {
		t.Errorf("defined %v, id %#x, def %v, want true, %#x, %v", l.Defined(), l.ID(), *l.Def(), ID("api"), d)
	}
	if got := len(*l.versions.Load()); got != 1 {
		t.Errorf("an equal definition made generation %d, want 0", got-1)
	}
	if _, err := tab.Define("none", Def{}); !errors.Is(err, errNoKind) {
		t.Errorf("a definition without kind: got %v, want errNoKind", err)
	}
}

// A peer's definition applies only until the limit is defined locally. An empty one replaces
// nothing.
func TestLearn(t *testing.T) {
	tab := New(Config{})
	ours, theirs := tokenBucket(1, second, 10), tokenBucket(2, second, 20)
	l := learn(t, tab, ID("api"), theirs)
	if *l.Def() != theirs || l.Defined() {
		t.Errorf("learned: %v, defined %v, want %v and false", *l.Def(), l.Defined(), theirs)
	}

	learn(t, tab, ID("api"), noDefinition)
	if *l.Def() != theirs {
		t.Errorf("after learning an empty definition: got %v, want %v", *l.Def(), theirs)
	}

	define(t, tab, "api", ours)
	learn(t, tab, ID("api"), theirs)
	if *l.Def() != ours || !l.Defined() {
		t.Errorf("after Define and Learn: got %v, defined %v, want %v and true", *l.Def(), l.Defined(), ours)
	}
}

// The number of limits is bounded, with an error that callers can test for.
func TestTooManyLimits(t *testing.T) {
	tab := New(Config{MaxLimits: 3})
	for i := range 3 {
		define(t, tab, fmt.Sprint(i), tokenBucket(1, second, 1))
	}
	if _, err := tab.Define("3", tokenBucket(1, second, 1)); !errors.Is(err, ErrTooManyLimits) {
		t.Errorf("Define beyond MaxLimits: got %v, want ErrTooManyLimits", err)
	}
	if _, err := tab.Learn(limitID(7), Def{}); !errors.Is(err, ErrTooManyLimits) {
		t.Errorf("Learn beyond MaxLimits: got %v, want ErrTooManyLimits", err)
	}

	define(t, tab, "1", tokenBucket(2, second, 1)) // a redefinition adds no limit
	if got := len(*tab.limits.Load()); got != 3 {
		t.Errorf("%d limits, want 3", got)
	}
}

func TestDefineRejectsAnIDCollision(t *testing.T) {
	tab := New(Config{})
	define(t, tab, "a", tokenBucket(1, second, 1)).name = "b" // as if b had the ID of a
	if _, err := tab.Define("a", tokenBucket(1, second, 1)); !errors.Is(err, ErrNameTaken) {
		t.Errorf("got %v, want %v", err, ErrNameTaken)
	}
}

// A redefinition takes effect on the next take, and preserves usage. The steps build on each other, and start
// with 6 events used.
func TestRedefinitionPreservesUsage(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", tokenBucket(10, 10*second, 10))
	tab.Take(l, testKey, timeZero, events(6))
	for _, c := range []struct {
		def  Def
		n    int64
		want Result
	}{
		{def: tokenBucket(10, 20*second, 10), n: 0, want: Result{OK: true, Remaining: 4, ResetAfter: 12 * second}}, // slower
		{def: tokenBucket(10, 10*second, 20), n: 0, want: Result{OK: true, Remaining: 14, ResetAfter: 6 * second}}, // a larger burst

		// A burst of 5 cuts the usage to 5.
		{def: tokenBucket(10, 10*second, 5), n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: second, ResetAfter: 5 * second}},
		{def: tokenBucket(10, 10*second, 5), n: 0, want: Result{OK: true, Remaining: 0, ResetAfter: 5 * second}}, // empty, without debt
		{def: Def{Kind: Blocked}, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: math.MaxInt64}},
		{def: Def{Kind: Unlimited}, n: 5, want: Result{OK: true, Remaining: math.MaxInt64}},
		{def: tokenBucket(10, 10*second, 10), n: 1, want: Result{OK: true, Remaining: 4, ResetAfter: 6 * second}},
	} {
		define(t, tab, "x", c.def)
		if got := tab.Take(l, testKey, timeZero, c.n); got != c.want {
			t.Errorf("%v: got %+v, want %+v", c.def, got, c.want)
		}
	}

	// The first and the last take are flushed. The one under Unlimited was not counted.
	deltas, _, _ := flushDeltas(tab, allDeltas)
	if len(deltas) != 1 || deltas[0].n != 6+1 || deltas[0].start != 0 {
		t.Errorf("flushed %v, want 7 events from 0", deltas)
	}
	checkInvariants(t, tab)
}

// An unsent delta is still flushed after its limit becomes Unlimited. Only then is the entry
// removed.
func TestUnsentOutlivesADefinition(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", tokenBucket(10, 10*second, 10))
	tab.Take(l, testKey, 5*second, events(6))
	define(t, tab, "x", Def{Kind: Unlimited})
	tab.Sweep(hour, shardCount(1<<20), nil)
	deltas, _, _ := flushDeltas(tab, allDeltas)
	if len(deltas) != 1 || deltas[0] != (delta{limit: l, hash: testKey, n: 6, start: 5 * second}) {
		t.Errorf("flushed %v, want 6 events from 5 s", deltas)
	}

	tab.Sweep(hour, shardCount(1<<20), nil)
	if got := tab.Stats().Keys; got != 0 {
		t.Errorf("%d keys after that, want 0", got)
	}
}

// Define fails after maxGeneration changes, and the last definition and the usage stay.
func TestTooManyChanges(t *testing.T) {
	tab := New(Config{})
	l := define(t, tab, "x", tokenBucket(1, second, 9))
	tab.Take(l, testKey, timeZero, events(4))
	for i := range maxGeneration {
		define(t, tab, "x", tokenBucket(1, second, 11-int64(maxGeneration-1-i)%2)) // bursts of 10 and 11 in turn, ending with 11
	}
	if _, err := tab.Define("x", tokenBucket(1, second, 12)); !errors.Is(err, ErrTooManyChanges) {
		t.Errorf("change %d: got %v, want %v", maxGeneration+1, err, ErrTooManyChanges)
	}
	if got, want := tab.Peek(l, testKey, timeZero, events(1)), (Result{OK: true, Remaining: 11 - 4, ResetAfter: 4 * second}); got != want {
		t.Errorf("then %+v, want %+v", got, want)
	}
}

// While a limit is redefined during concurrent takes, no take sees an entry newer than its own
// definition, and each event is counted and flushed once.
func TestChangeWhileTaking(t *testing.T) {
	const takers, takesEach, changes = 4, 5000, 200
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", tokenBucket(1, hour, 100_000))
	var wg sync.WaitGroup
	var allowed [takers]int64
	for i := range allowed {
		wg.Go(func() {
			for range takesEach {
				if tab.Take(l, testKey, timeZero, events(1)).OK {
					allowed[i]++
				}
			}
		})
	}
	for i := range int64(changes) {
		define(t, tab, "x", tokenBucket(1, hour+i%2, 100_000))
	}
	wg.Wait()

	if got, want := tab.remaining(l, testKey, timeZero), 100_000-(allowed[0]+allowed[1]+allowed[2]+allowed[3]); got > want || got < want-changes {
		t.Errorf("%d remain, want %d, or a fraction of an event less for each change", got, want)
	}

	deltas, _, _ := flushDeltas(tab, allDeltas)
	if len(deltas) != 1 || deltas[0].n != takers*takesEach {
		t.Errorf("flushed %v, want 20,000 events", deltas)
	}
}
