package httplimit

import (
	"context"
	"net/http"
	"net/http/httptest"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/testkit"
)

// trackedBy returns how many requests, slots and waits node would end if it closed now. It must be
// called in a bubble, because it waits for the other goroutines.
func trackedBy(node *stint.Node) (n int) {
	synctest.Wait()
	set := reflect.ValueOf(inside.Of(node).InProgress).Elem()
	mu := (*sync.Mutex)(set.FieldByName("mu").Addr().UnsafePointer())
	mu.Lock()
	defer mu.Unlock()
	for _, field := range set.Fields() {
		if field.Kind() == reflect.Map {
			n += field.Len()
		}
	}
	return n
}

// A trackingRig has two rules, so that its node tracks two things for a request in progress: its
// estimate and its slot. There is one slot, and a request waits a second for it.
type trackingRig struct {
	t       *testing.T
	node    *stint.Node
	options Options
	w       http.ResponseWriter
	r       *http.Request
	cancel  context.CancelFunc // of r
}

func (g *trackingRig) expect(when string, want int) {
	g.t.Helper()
	if got := trackedBy(g.node); got != want {
		g.t.Errorf("%s, the node tracks %d things, want %d", when, got, want)
	}
}

func (g *trackingRig) checker() *Checker {
	c, err := NewChecker(g.node, g.options)
	if err != nil {
		g.t.Fatal(err)
	}
	return c
}

// serve passes the request through the middleware to handler, which may panic with http.ErrAbortHandler.
func (g *trackingRig) serve(handler func()) {
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
	}()
	Must(g.node, g.options)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		g.expect("in the handler", 2)
		handler()
	})).ServeHTTP(g.w, g.r)
}

func (g *trackingRig) serveDenied() {
	g.serve(func() { g.t.Error("the request was served") })
}

// admit returns the admission of a request that is being served.
func (g *trackingRig) admit() *Admission {
	a := g.checker().BeginHTTP(g.w, g.r)
	if !a.Wait() {
		g.t.Fatal("the request was denied")
	}
	g.expect("once admitted", 2)
	return a
}

// exhaust adds a rule whose key has no events left.
func (g *trackingRig) exhaust(text string) {
	l := limit(g.t, "third", text)
	g.options.Rules = append(g.options.Rules, Rule{Limit: l})
	if _, err := g.node.Take(g.t.Context(), "192.0.2.1", l, 1); err != nil {
		g.t.Fatal(err)
	}
}

// Whatever a node still tracks after a request's end stays in memory until the node closes.
func TestNodeTracksNothingAfterRequestsEnd(t *testing.T) {
	for name, run := range map[string]func(g *trackingRig){
		"finished":          func(g *trackingRig) { g.serve(func() {}) },
		"panic":             func(g *trackingRig) { g.serve(func() { panic(http.ErrAbortHandler) }) },
		"client has left":   func(g *trackingRig) { g.serve(g.cancel) },
		"node has closed":   func(g *trackingRig) { g.serve(func() { g.node.Close(g.t.Context()) }) },
		"abandoned":         func(g *trackingRig) { g.admit().Abandon() },
		"never served":      func(g *trackingRig) { g.checker().BeginHTTP(g.w, g.r).Abandon() },
		"error, no outcome": func(g *trackingRig) { g.admit().AwaitStatus() },
		"counted by status": func(g *trackingRig) {
			g.options.Rules[0].Outcome = CountStatus(http.StatusUnauthorized)
			g.serve(func() {})
		},
		"without a hold": func(g *trackingRig) {
			g.options.Rules[0].Outcome = ReportedCost().WithoutHold()
			g.serve(func() {})
		},
		"dry run": func(g *trackingRig) {
			g.options.DryRun = true
			g.serve(func() {})
		},
		"panic in Observe": func(g *trackingRig) {
			g.options.Observe = func(*http.Request, *Verdict) { panic(http.ErrAbortHandler) }
			g.serveDenied()
		},
		"denied by another rule": func(g *trackingRig) {
			g.exhaust("1/h")
			g.serveDenied()
		},
		"denied after waiting for a slot": func(g *trackingRig) {
			defer g.admit().Finish(http.StatusOK)
			g.serveDenied()
		},
		"canceled while waiting for a slot": func(g *trackingRig) {
			defer g.admit().Finish(http.StatusOK)
			time.AfterFunc(time.Millisecond, g.cancel)
			g.serveDenied()
		},
		"canceled during a delay": func(g *trackingRig) {
			g.exhaust("1/s burst=5 algorithm=leaky-bucket")
			time.AfterFunc(time.Millisecond, g.cancel)
			g.serveDenied()
		},
		"detached": func(g *trackingRig) {
			a := g.admit()
			a.Detach()
			a.Abandon()
			g.expect("while detached", 2)
			a.Finish(http.StatusOK)
			a.SetCost(3)
		},
		"status arrives late": func(g *trackingRig) {
			g.options.Rules[0].Outcome = CountStatus(http.StatusUnauthorized)
			a := g.admit()
			a.AwaitStatus()
			a.SetStatus(http.StatusUnauthorized)
		},
		"status never arrives": func(g *trackingRig) {
			g.options.Rules[0].Outcome = CountStatus(http.StatusUnauthorized)
			g.admit().AwaitStatus()
			time.Sleep(statusWait)
		},
		"Admit is never finished": func(g *trackingRig) {
			g.checker().Admit(g.w, g.r, "")
			g.cancel()
			g.expect("when the context ends", 2)
			time.Sleep(statusWait)
		},
		"BeginAsks": func(g *trackingRig) {
			a := g.checker().BeginAsks(g.r.Context(), []Ask{{Limit: g.options.Rules[0].Limit, Key: "k", Outcome: ReportedCost()}})
			a.Wait()
			g.expect("once admitted", 1)
			a.Finish(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				g := &trackingRig{
					t: t, node: alone(t), cancel: cancel,
					w: httptest.NewRecorder(), r: httptest.NewRequestWithContext(ctx, "GET", "/", nil),
					options: Options{SlotWait: time.Second, Rules: []Rule{
						{Limit: limit(t, "cost", "100/h"), Outcome: ReportedCost()},
						{Limit: stint.Concurrent(1).WithName("slots")},
					}},
				}
				run(g)
				g.expect("after the request", 0)
			})
		})
	}
}
