package takertest_test

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

// A wreck is a Taker that gets one thing wrong, and the case that must find it.
type wreck struct {
	finds string
	make  func(takertest.Taker) takertest.Taker
}

var wrecks = map[string]wreck{
	"generous":  {"sliding-log/answers", func(t takertest.Taker) takertest.Taker { return &generous{t} }},
	"costly":    {"token-bucket/hammering", func(t takertest.Taker) takertest.Taker { return &costly{Taker: t} }},
	"impatient": {"fixed-window/retry", func(t takertest.Taker) takertest.Taker { return &impatient{t} }},
	"half":      {"leaky-bucket/all or none", func(t takertest.Taker) takertest.Taker { return &half{t} }},
	"nameless":  {"sliding-window/names", func(t takertest.Taker) takertest.Taker { return &nameless{t} }},
	"twice":     {"fixed-window/cancel", func(t takertest.Taker) takertest.Taker { return &twice{t} }},
	"lasting":   {"token-bucket/hold expires", func(t takertest.Taker) takertest.Taker { return &lasting{t} }},
	"lifting":   {"sliding-log/laws", func(t takertest.Taker) takertest.Taker { return &lifting{t} }},
	"lenient":   {"sliding-window/ban", func(t takertest.Taker) takertest.Taker { return &lenient{t} }},
	"early":     {"calendar", func(t takertest.Taker) takertest.Taker { return &early{t} }},
}

var bg = context.Background()

// generous admits a take that is one too many.
type generous struct{ takertest.Taker }

func (g *generous) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, err := g.Taker.Take(ctx, key, l, n)
	if !d.OK && n == d.Remaining+1 {
		d.OK, d.RetryAfter = true, 0
	}
	return d, err
}

// costly makes who asks on wait on.
type costly struct {
	takertest.Taker
	refused time.Duration
}

func (c *costly) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, err := c.Taker.Take(ctx, key, l, n)
	if !d.OK {
		c.refused++
		d.RetryAfter += c.refused
	}
	return d, err
}

// impatient says to wait for less than is enough.
type impatient struct{ takertest.Taker }

func (i *impatient) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, err := i.Taker.Take(ctx, key, l, n)
	if !d.OK && d.RetryAfter != stint.Never {
		d.RetryAfter -= d.RetryAfter / 10
	}
	return d, err
}

// half leaves the first of a refused lot charged.
type half struct{ takertest.Taker }

func (h *half) TakeAll(ctx context.Context, takes []stint.Take, into []stint.Decision) (bool, error) {
	ok, err := h.Taker.TakeAll(ctx, takes, into)
	if !ok && err == nil && into[0].OK {
		_, err = h.Taker.Take(ctx, takes[0].Key, takes[0].Limit, takes[0].N)
	}
	return ok, err
}

// nameless joins a limit's name and a key without care.
type nameless struct{ takertest.Taker }

func (n *nameless) Take(ctx context.Context, key string, l stint.Limit, events int64) (stint.Decision, error) {
	d, err := n.Taker.Take(ctx, l.Name+"/"+key, l.WithName("all"), events)
	d.Limit = l.Name
	return d, err
}

// twice gives back as often as it is asked to.
type twice struct{ takertest.Taker }

func (t *twice) Reserve(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, func(), error) {
	d, _, err := t.Taker.Reserve(ctx, key, l, n)
	return d, func() { _, _ = t.Return(bg, key, l, n) }, err
}

// lasting keeps holds for ever.
type lasting struct{ takertest.Taker }

func (a *lasting) Hold(ctx context.Context, key string, l stint.Limit, n int64, _ time.Duration) (stint.Decision, stint.HoldID, error) {
	return a.Taker.Hold(ctx, key, l, n, 1000*time.Hour)
}

// lifting says that it gave back all that it was asked to.
type lifting struct{ takertest.Taker }

func (a *lifting) Return(ctx context.Context, key string, l stint.Limit, n int64) (int64, error) {
	_, err := a.Taker.Return(ctx, key, l, n)
	return n, err
}

// lenient bans nobody who asks for two keys at once.
type lenient struct{ takertest.Taker }

func (a *lenient) TakeAll(ctx context.Context, takes []stint.Take, into []stint.Decision) (bool, error) {
	for _, t := range takes {
		_ = a.Unban(ctx, t.Key, t.Limit)
	}
	return a.Taker.TakeAll(ctx, takes, into)
}

// early cuts its windows in UTC.
type early struct{ takertest.Taker }

func (a *early) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	l.Zone = ""
	return a.Taker.Take(ctx, key, l, n)
}

// onWreck runs the suite in memory, on a wreck or on a whole node.
func onWreck(make func(takertest.Taker) takertest.Taker) takertest.Factory {
	return func(t *testing.T, body func(*takertest.Rig)) {
		synctest.Test(t, func(t *testing.T) {
			n, err := stint.Open(stint.Config{MaxKeys: 10_000})
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close(bg)
			body(&takertest.Rig{T: t, Takers: []takertest.Taker{make(takertest.OfNode(n))}, Sync: func() {}})
		})
	}
}

// TestSuite runs the suite on a node, or, for TestWrecks, on a wreck of one.
func TestSuite(t *testing.T) {
	w, ok := wrecks[os.Getenv("STINT_WRECK")]
	if !ok {
		w.make = func(t takertest.Taker) takertest.Taker { return t }
	}
	takertest.Run(t, onWreck(w.make))
}

// The suite can fail: each wreck does, in the case that looks for just that.
func TestWrecks(t *testing.T) {
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, w := range wrecks {
		t.Run(name, func(t *testing.T) {
			pattern := "^TestSuite$"
			for part := range strings.SplitSeq(strings.ReplaceAll(w.finds, " ", "_"), "/") {
				pattern += "/^" + regexp.QuoteMeta(part) + "$"
			}
			cmd := exec.Command(exe, "-test.run", pattern)
			cmd.Env = append(os.Environ(), "STINT_WRECK="+name)
			out, err := cmd.CombinedOutput()
			failed := "--- FAIL: TestSuite/" + strings.ReplaceAll(w.finds, " ", "_")
			if err == nil || !strings.Contains(string(out), failed) {
				t.Errorf("got %v, want %s to fail:\n%s", err, w.finds, out)
			}
		})
	}
}
