package httplimit

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// An allTaker takes from several limits in one step, as *stint.Node does.
type allTaker interface {
	TakeAll(ctx context.Context, takes []stint.Take, into []stint.Decision) (ok bool, err error)
}

// New makes middleware that limits requests as options say, or says all that is wrong with
// them. Limits are put in force if the taker is a *stint.Node. If the taker has a method
// TakeAll like that of a node, several limits are taken from in one step; see the package's
// comment for what happens without.
//
// An admitted request under a leaky bucket waits out its Delay before it goes on. One whose
// context ends first, or has a deadline that does, is answered 503; at a *stint.Node it is not
// charged. An http.Server's WriteTimeout is no such deadline: it must be longer than the Delay.
func New(taker stint.Taker, options Options) (func(http.Handler) http.Handler, error) {
	m := &limiter{taker: taker, Options: options, dialects: options.Headers.compile()}
	if err := m.prepare(); err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler { return &handler{m, next} }, nil
}

type limiter struct {
	Options
	dialects
	taker stint.Taker
	all   allTaker    // nil: the taker has none
	node  *stint.Node // nil: it is none
	rules []rule

	warned atomic.Int64 // when, in Unix nanoseconds, an error was last logged
}

// rule is a Rule made ready.
type rule struct {
	Rule
	limiter *stint.Limiter // nil: not of a node
}

func (m *limiter) prepare() error {
	var f faults
	if m.taker == nil {
		f.add("taker is nil: pass a *stint.Node or a client")
	}
	m.check(&f)
	if err := f.err(); err != nil {
		return err
	}
	m.all, _ = m.taker.(allTaker)
	m.node, _ = m.taker.(*stint.Node)
	for i, r := range m.Rules {
		ready := rule{Rule: r}
		if m.node != nil {
			if ready.limiter = m.node.Limiter(r.Limit); ready.limiter.Err() != nil {
				f.add("Rules[%d]: %w", i, ready.limiter.Err())
			}
		}
		m.rules = append(m.rules, ready)
	}
	if m.Denied == nil {
		m.Denied = http.HandlerFunc(m.refuse)
	}
	if m.Logger == nil {
		m.Logger = slog.New(slog.DiscardHandler)
	}
	return f.err()
}

// handler is the middleware in front of one handler.
type handler struct {
	*limiter
	next http.Handler
}

// exchange is the context of a request that its verdict goes with.
type exchange struct {
	context.Context
	verdict Verdict
	few     [1]Ruling
}

// Value finds the verdict.
func (x *exchange) Value(key any) any {
	if key == (verdictKey{}) {
		return &x.verdict
	}
	return x.Context.Value(key)
}

// ServeHTTP decides on a request. What most requests need, that pass and whose verdict nobody
// asked for, stays on the stack: nothing that is called from here before carry may keep it.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.Skip != nil && h.Skip(r) {
		h.next.ServeHTTP(w, r)
		return
	}
	var few [1]Ruling
	rulings := h.ask(r, few[:0])
	if len(rulings) == 0 {
		h.next.ServeHTTP(w, r)
		return
	}
	ok, err := h.decide(r.Context(), rulings)
	v := Verdict{OK: ok, Rulings: rulings} // err, in it, would take the rulings along to the heap
	h.dialects.set(w.Header(), &v, time.Now)
	if h.Verdicts || h.Observe != nil || !ok || err != nil || v.WouldRefuse() != nil {
		h.carry(w, r, rulings, ok, err)
		return
	}
	h.admit(w, r, &v)
}

// admit has a request done once its turn has come. If that is too late, what it took comes back.
func (h *handler) admit(w http.ResponseWriter, r *http.Request, v *Verdict) {
	delay := v.delay()
	if pause(r.Context(), delay) != nil {
		h.giveBack(r.Context(), v.Rulings)
		h.unavailable(w, r, delay, "The request would time out in the rate limit queue: try again.")
		return
	}
	h.next.ServeHTTP(w, r)
}

// carry goes on with a request that carries its verdict.
func (h *handler) carry(w http.ResponseWriter, r *http.Request, rulings []Ruling, ok bool, err error) {
	x := &exchange{Context: r.Context()}
	v := &x.verdict
	v.OK, v.Err, v.Rulings = ok, err, append(x.few[:0], rulings...)
	r = r.WithContext(x)
	h.report(r, v)
	switch {
	case v.Err != nil && h.FailedHandler != nil:
		h.FailedHandler.ServeHTTP(w, r)
	case v.Err != nil && !v.OK:
		h.unavailable(w, r, 0, "The rate limiter is temporarily unavailable: try again.")
	case !v.OK:
		h.Denied.ServeHTTP(w, r)
	default:
		h.admit(w, r, v)
	}
}

// ask appends what a request asks for.
func (m *limiter) ask(r *http.Request, into []Ruling) []Ruling {
	if m.Choose != nil {
		return m.chosen(m.Choose(r, nil), into)
	}
	for i := range m.rules {
		rule := &m.rules[i]
		n := int64(1)
		if rule.Cost != nil {
			if n = rule.Cost(r); n <= 0 {
				continue
			}
		}
		key, _ := rule.Key.in(r)
		one := Ruling{Key: key, N: n, secret: rule.Key.secret, DryRun: rule.DryRun || m.DryRun, limiter: rule.limiter}
		if rule.limiter != nil {
			one.Policy = rule.limiter.Limit() // which SetLimit may have changed
		} else {
			one.Policy = rule.Limit
		}
		into = append(into, one)
	}
	return into
}

// chosen appends what Choose has chosen.
func (m *limiter) chosen(asks []Ask, into []Ruling) []Ruling {
	for _, a := range asks {
		if a.N < 0 {
			continue
		}
		one := Ruling{Policy: a.Limit, Key: a.Key, N: max(a.N, 1), secret: a.Secret, DryRun: a.DryRun || m.DryRun, limiter: a.Limiter}
		if a.Limiter != nil {
			one.Policy = a.Limiter.Limit()
		}
		into = append(into, one)
	}
	return into
}

// report tells those who want to know.
func (m *limiter) report(r *http.Request, v *Verdict) {
	if m.Observe != nil {
		m.Observe(r, v)
	}
	ctx := r.Context()
	if v.Err != nil {
		m.warn(ctx, "rate limit check failed", v)
	} else if !v.OK && m.Logger.Enabled(ctx, slog.LevelDebug) {
		m.Logger.DebugContext(ctx, "request denied", "verdict", v)
	} else if m.Logger.Enabled(ctx, slog.LevelDebug) && v.WouldRefuse() != nil {
		m.Logger.DebugContext(ctx, "request would be denied", "verdict", v)
	}
}

// warn logs what is wrong, once a second at most.
func (m *limiter) warn(ctx context.Context, text string, v *Verdict) {
	last, now := m.warned.Load(), time.Now().UnixNano()
	if now-last >= int64(time.Second) && m.warned.CompareAndSwap(last, now) {
		m.Logger.WarnContext(ctx, text, "verdict", v)
	}
}

// delay is how long what was admitted has to wait.
func (v *Verdict) delay() (d time.Duration) {
	for i := range v.Rulings {
		if r := &v.Rulings[i]; !r.DryRun && r.OK {
			d = max(d, r.Delay)
		}
	}
	return d
}

// pause waits, but not at all if the context is known to end first.
func pause(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < d {
		return fmt.Errorf("waiting for %v: %w", d, context.DeadlineExceeded)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for %v: %w", d, context.Cause(ctx))
	}
}
