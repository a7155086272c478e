package store

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/breaker"
	"github.com/stint-go/stint/internal/engine/latency"
	"github.com/stint-go/stint/internal/engine/mode/local"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/saturate"
)

const (
	// neverFailed is Coordinator.lastFailure before the first failure.
	neverFailed = math.MinInt64
	// uninformed is Coordinator.informedAt while the node is joining.
	uninformed = math.MinInt64 / 2
	// logInterval limits the logging of intermittent failures, per cause.
	logInterval = time.Minute
)

// Config connects a Coordinator to its node.
type Config struct {
	Backend       Backend
	Executor      *local.Executor
	Timeout       time.Duration // for one backend call
	SkipsPauses   bool          // Timeout leaves out the time in which the process did not run
	FlushInterval time.Duration // for pending writes that are not urgent
	PendingBytes  int64         // bounds the estimated memory of all pending writes
	Leases        bool          // the table lacks other nodes' usage, so Near must lease events
	DetectsLoss   bool          // Backend.DataLosses works
	Probes        bool          // Backend.Probe works
	Logger        *slog.Logger
	CauseName     func(Cause) string
}

// A Coordinator manages one node's use of the backend. It is safe for concurrent use.
type Coordinator struct {
	cfg    Config
	x      *local.Executor
	wakeup chan struct{} // wakes Run
	done   chan struct{} // closed when Run returns
	ctx    context.Context
	cancel context.CancelFunc // stops Run

	published      atomic.Uint64 // breaker.State(), readable without mu
	lastFailure    atomic.Int64  // the backend may have lost its data at this time
	lastSuccess    atomic.Int64
	missedBudget   atomic.Int64     // of the last failed call, if a caller's cutoff ended it; otherwise 0
	lastPing       int64            // used only by Run
	failedPings    int              // consecutive; used only by Run
	sequence       atomic.Uint64    // the last number given to a pending write
	pendingBytes   atomic.Int64     // estimated
	dropped        saturate.Counter // events that exceeded Config.PendingBytes
	unsure         saturate.Counter // see Losses
	dataLosses     atomic.Int64
	checkedFailure atomic.Int64 // lastFailure when the backend last said whether it has lost data
	nextWatch      int64        // used only by Run
	backendLosses  int64        // at that check, or -1; only for checkLoss
	informedAt     atomic.Int64 // up to which the table has all peers' updates
	overdueAt      atomic.Int64 // breaker.OverdueAt(), readable without mu
	failures       [NumCauses]atomic.Int64
	latency        latency.Histogram

	partialOutage atomic.Pointer[partialOutage]

	idle             atomic.Pointer[idlePeriod] // nil while the node polls
	activeAt         atomic.Int64               // polling continues for idleAfter from this time
	unsupported      atomic.Pointer[storeapi.Unsupported]
	checkingSupport  atomic.Bool
	checkedRefusals  atomic.Int64 // refused calls at the last check of support, or -1
	nextSupportCheck int64        // used only by Run

	cacheBytes atomic.Int64 // estimated
	leasesLost atomic.Int64 // leases from before this time are not refunded
	closed     atomic.Bool  // no more leases are taken
	spawning   sync.RWMutex // orders renewals.Go before the Wait of Close
	renewals   sync.WaitGroup

	mu           sync.Mutex // a leaf lock
	breaker      breaker.Breaker
	outageLogged bool
	logs         [NumCauses]*rate.Limiter // nil if not logged since the last recovery
	limits       []*Limit                 // append-only; those that have ever been strict
	retries      []retry                  // oldest first
	postponed    []retry                  // those that met a partial failure
	holds        map[op.HoldID]pendingHold
	holdsSweptAt int64
	late         []*storeapi.LateCall // some may have finished
}

// New returns a Coordinator. The caller must start Run and later call Close.
func New(cfg Config) *Coordinator {
	c := &Coordinator{
		cfg: cfg, x: cfg.Executor, wakeup: make(chan struct{}, 1), done: make(chan struct{}),
		holds: make(map[op.HoldID]pendingHold), backendLosses: -1,
	}
	c.lastFailure.Store(neverFailed)
	c.leasesLost.Store(neverFailed)
	c.informedAt.Store(uninformed)
	c.checkedFailure.Store(neverFailed)
	c.checkedRefusals.Store(-1)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Call runs one backend call under the timeout and the circuit breaker. It returns nil,
// replica.ErrNoHold, the context's error or an *Error.
func (c *Coordinator) Call(ctx context.Context, f func(ctx context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !c.available() {
		return ErrCircuitOpen
	}
	c.refresh(ctx)
	if p := c.idle.Load(); p != nil {
		c.endIdle(ctx, p)
	}
	state := c.state()
	budget := callopt.Budget(ctx, c.cfg.Timeout)
	if budget == 0 {
		return errNoTime
	}
	start := c.x.Now()
	callCtx, cancel := c.withTimeout(ctx, c.cfg.Timeout)
	err := f(callCtx)
	cutOff := budget < c.cfg.Timeout && callCtx.Err() != nil
	cancel()
	if err != nil {
		c.trackLateCall(err)
	}
	now := c.x.Now()
	switch {
	case err == nil || errors.Is(err, replica.ErrNoHold):
		c.lastSuccess.Store(now)
		c.recordSuccess(state.Epoch(), now-start)
		return err
	case ctx.Err() != nil && time.Duration(now-start) < budget/2:
		return ctx.Err() // the caller gave up too early to blame the backend
	}
	failure := *classify(err)
	switch {
	case !cutOff:
		c.missedBudget.Store(0)
	case budget < callopt.FairBudget:
		failure.Partial = true // the backend may work for every other caller
	default:
		c.missedBudget.Store(int64(budget))
	}
	c.recordFailure(state.Epoch(), start, now, &failure)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return &failure
}

// classify converts any error of the backend to an *Error.
func classify(err error) *Error {
	if failure := asFailure(err); failure != nil {
		return failure
	}
	return &Error{Unknown: true, Detail: err, Err: err}
}

func (c *Coordinator) state() breaker.State { return breaker.State(c.published.Load()) }

// available reports whether to try the backend. If the breaker's probe is overdue, as in a process that
// runs only while it serves a request, the caller's call takes its place.
func (c *Coordinator) available() bool {
	if !c.state().Open() {
		return true
	}
	now := c.x.Now()
	if now <= c.overdueAt.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.breaker.HalfOpenIfOverdue(now)
	c.publishLocked()
	return !c.state().Open()
}

// refresh lets the backend reconnect after a freeze, but leaves half of the caller's time for the call.
func (c *Coordinator) refresh(ctx context.Context) {
	if left := callopt.Budget(ctx, time.Hour); left < time.Hour {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, left/2)
		defer cancel()
	}
	c.cfg.Backend.Refresh(ctx)
}

// publishLocked must follow every change to the breaker.
func (c *Coordinator) publishLocked() {
	c.overdueAt.Store(c.breaker.OverdueAt())
	c.published.Store(uint64(c.breaker.State()))
}

func (c *Coordinator) recordSuccess(epoch uint64, took int64) {
	if !c.state().Degraded() {
		return // the common case avoids a lock that all takes share
	}
	if missed := c.missedBudget.Load(); missed > 0 && took > missed {
		return // still too slow for the callers that are failing
	}
	c.mu.Lock()
	recovered := c.breaker.Succeed(epoch)
	c.publishLocked()
	c.mu.Unlock()
	if recovered {
		c.logRecovery()
	}
}

func (c *Coordinator) logRecovery() {
	c.mu.Lock()
	logged := c.outageLogged
	c.outageLogged, c.logs = false, [NumCauses]*rate.Limiter{}
	c.mu.Unlock()
	if logged {
		c.cfg.Logger.Info("strict store recovered: circuit breaker closed")
	}
}

func (c *Coordinator) recordFailure(epoch uint64, started, now int64, failure *Error) {
	c.mu.Lock()
	shouldLog := c.countFailureLocked(failure.Cause, now)
	affectsAll := failure.Cause != CauseKey && !failure.Partial
	if affectsAll && !c.cfg.DetectsLoss {
		c.leasesLost.Store(now)
	}
	opened := affectsAll && c.breaker.Fail(epoch, started, now)
	newOutage := opened && !c.outageLogged
	c.outageLogged = c.outageLogged || opened
	c.publishLocked()
	c.mu.Unlock()
	switch {
	case newOutage:
		c.logFailure(slog.LevelError, "strict store unavailable: circuit breaker open, applying on_failure policies", failure)
	case shouldLog:
		c.logFailure(slog.LevelWarn, "strict store call failed", failure)
	}
	if opened {
		c.wake()
	}
}

// countFailureLocked counts a failure and reports whether to log it. Each cause is logged
// once per outage, and once per logInterval between outages.
func (c *Coordinator) countFailureLocked(cause Cause, now int64) (shouldLog bool) {
	c.failures[cause].Add(1)
	c.lastFailure.Store(now)
	if c.logs[cause] == nil {
		c.logs[cause] = rate.NewLimiter(rate.Every(logInterval), 1)
	} else if c.outageLogged {
		return false
	}
	return c.logs[cause].AllowN(time.Unix(0, now), 1)
}

func (c *Coordinator) logFailure(level slog.Level, msg string, failure *Error) {
	c.cfg.Logger.Log(context.Background(), level, msg, "cause", c.cfg.CauseName(failure.Cause), "err", failure.Detail)
}

// retryAfter returns the nanoseconds until the backend could be usable again.
func (c *Coordinator) retryAfter() int64 { return c.retryAfterAt(c.x.Now()) }

func (c *Coordinator) retryAfterAt(now int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.breaker.State().Open() {
		return int64(c.cfg.Timeout)
	}
	return max(c.breaker.ProbeAt()-now, int64(c.cfg.Timeout))
}
