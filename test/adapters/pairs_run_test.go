package adapters

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

// A pairRequest says what a client sends and what the handler does with it.
type pairRequest struct {
	user           string
	cost, reported int64
	fails, streams bool
}

func (r pairRequest) headers() map[string]string {
	return map[string]string{"User": r.user, "Team": "acme", "Cost": fmt.Sprint(r.cost)}
}

// A flight is a request in progress.
type flight struct {
	pairRequest
	served  atomic.Bool
	release context.Context // ends when the handler may return
	end     context.CancelFunc
	result  chan error // from the client
	charges []*charge  // in the model
	checked []*budget  // which are charged only if the request fails
}

// work is the body of every handler. It returns failure if the request is to fail.
func (f *flight) work(ctx context.Context, failure error) error {
	f.served.Store(true)
	<-f.release.Done()
	httplimit.SetCost(ctx, f.reported)
	if f.fails {
		return failure
	}
	return nil
}

// A pairRun takes a service and its model through the same steps.
type pairRun struct {
	t       *testing.T
	rpc     bool
	rules   []pairRule
	nodes   []*stint.Node
	clients []pairClient // by node
	random  *rand.Rand

	budgets map[string]*budget // by key
	latest  atomic.Pointer[flight]
	open    []*flight
	history []string
}

func runPair(t *testing.T, transport pairTransport, rules []pairRule, nodes ...*stint.Node) {
	r := &pairRun{t: t, rpc: transport.rpc, rules: rules, nodes: nodes, budgets: map[string]*budget{}}
	r.random = rand.New(rand.NewPCG(testkit.Seed(t), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
	for _, node := range nodes {
		r.clients = append(r.clients, transport.serve(t, node, rules, r.latest.Load))
	}
	r.replicate()
	r.overlap()
	r.exhaust()
	for range testkit.Size(6, 30, 100) {
		r.randomStep()
	}
	r.finishAll()
}

func (r *pairRun) has(f feature) bool {
	return slices.ContainsFunc(r.rules, func(rule pairRule) bool { return rule.has(f) })
}

// size returns the number of events in the default plan.
func (r *pairRun) size() int64 { return r.rules[0].limit.Events }

// overlap has more requests in progress than any plan allows. They all succeed.
func (r *pairRun) overlap() {
	for range r.size() + 2 {
		r.begin(pairRequest{user: "ann", cost: 1, streams: r.has(withStream)})
	}
	r.finishAll()
}

// exhaust sends requests that count until one is denied, and repeats that one after its Retry-After.
func (r *pairRun) exhaust() {
	req := pairRequest{user: "ann", cost: min(2, r.size()), reported: 2, fails: r.has(withFailures) || r.has(withoutHold), streams: r.has(withStream)}
	for range r.size() + 2 {
		if wait := r.begin(req); wait > 0 {
			r.retry(req, wait)
			return
		}
		r.finishAll()
	}
}

func (r *pairRun) retry(req pairRequest, wait time.Duration) {
	r.sleep(wait)
	if r.begin(req) > 0 {
		r.fatalf("waiting for Retry-After was not enough")
	}
}

func (r *pairRun) randomStep() {
	oneIn := func(n int) bool { return r.random.IntN(n) == 0 }
	switch {
	case len(r.open) > 0 && oneIn(3):
		r.finish(r.open[r.random.IntN(len(r.open))])
	case oneIn(5):
		r.sleep(time.Duration(1+r.random.IntN(20)) * 500 * time.Millisecond)
	default:
		req := pairRequest{
			user: "ann", cost: 1 + r.random.Int64N(r.size()), reported: r.random.Int64N(r.size() + 2),
			fails: oneIn(2), streams: r.has(withStream) && !oneIn(4),
		}
		if oneIn(3) {
			req.user = "bob"
		}
		if wait := r.begin(req); wait > 0 && len(r.open) == 0 && oneIn(2) {
			r.retry(req, wait)
		}
	}
}

// begin sends req, and returns its Retry-After if it is denied. Otherwise req stays in progress.
func (r *pairRun) begin(req pairRequest) (wait time.Duration) {
	f := &flight{pairRequest: req, result: make(chan error, 1)}
	f.release, f.end = context.WithCancel(r.t.Context())
	r.latest.Store(f)
	node := r.random.IntN(len(r.nodes))
	go func() { f.result <- r.clients[node](req) }()
	synctest.Wait()
	served := f.served.Load()
	r.logf("begin %+v on node %d: served %v", req, node, served)

	denying := slices.DeleteFunc(r.budgetsOf(req), func(b *budget) bool {
		return b.rule.has(withDryRun) || b.retryAfter(b.rule.estimate(req)) == 0
	})
	switch {
	case served && len(denying) > 0:
		r.fatalf("the limit %s was exceeded", denying[0].limit.Name)
	case served:
		r.admit(f)
		r.checkCounts(node, req, "an allowed request")
	case len(denying) == 0:
		r.fatalf("less than the limit was served: %v", r.response(f))
	default:
		r.startBans(node, req, denying)
		wait = r.checkRetryAfter(f, denying)
		r.checkCounts(node, req, "a denial")
	}
	return wait
}

// budgetsOf returns req's budget under each rule.
func (r *pairRun) budgetsOf(req pairRequest) (budgets []*budget) {
	for _, rule := range r.rules {
		key := req.headers()[rule.header]
		if r.budgets[key] == nil {
			r.budgets[key] = &budget{rule: rule, key: key, limit: rule.limitFor(key)}
		}
		budgets = append(budgets, r.budgets[key])
	}
	return budgets
}

// admit charges an allowed request in the model.
func (r *pairRun) admit(f *flight) {
	r.open = append(r.open, f)
	for _, b := range r.budgetsOf(f.pairRequest) {
		n := b.rule.estimate(f.pairRequest)
		if b.retryAfter(n) > 0 { // a dry run does not count what it would have denied
			continue
		}
		if b.rule.has(withoutHold) {
			f.checked = append(f.checked, b)
			continue
		}
		c := b.charge(n, slices.ContainsFunc(b.rule.features, feature.holds))
		f.charges = append(f.charges, c)

		sentStatus, sentMessage := f.streams && !r.rpc && !f.fails, f.streams && r.rpc
		switch {
		case b.rule.has(withFailures) && (sentStatus || sentMessage):
			c.settle(0)
		case b.rule.has(withSuccesses) && sentStatus:
			c.settle(n)
		}
	}
}

// startBans applies a denial to the model. If two rules deny a request, one may only have been
// peeked at, which starts no ban. The node then says whether it has.
func (r *pairRun) startBans(node int, req pairRequest, denying []*budget) {
	for _, b := range denying {
		mayBan := b.rule.has(withBan) && !b.banned() && b.exceeded(b.rule.estimate(req))
		if mayBan && (len(denying) == 1 || r.nodes[node].Peek(b.key, b.rule.limit).Banned) {
			b.bannedUntil = time.Now().Add(b.limit.Ban)
		}
	}
}

// checkRetryAfter returns the Retry-After of f, which may be rounded up to a second.
func (r *pairRun) checkRetryAfter(f *flight, denying []*budget) time.Duration {
	var want time.Duration
	for _, b := range denying {
		want = max(want, b.retryAfter(b.rule.estimate(f.pairRequest)))
	}
	err := r.response(f)
	denial, denied := errors.AsType[deniedFor](err)
	got := time.Duration(denial)
	switch {
	case !denied:
		r.fatalf("got %v, want a denial", err)
	case got < want:
		r.fatalf("Retry-After is too short: got %v, want %v", got, want)
	case got >= want+time.Second:
		r.fatalf("Retry-After is too long: got %v, want %v", got, want)
	}
	return got
}

// checkCounts compares req's keys on a node with the model.
func (r *pairRun) checkCounts(node int, req pairRequest, after string) {
	r.replicate()
	for _, b := range r.budgetsOf(req) {
		d := r.nodes[node].Peek(b.key, b.rule.limit)
		if d.Remaining != b.remaining() || d.Banned != b.banned() {
			r.fatalf("wrong count after %s: %s has %d left and banned is %v, want %d and %v",
				after, b.key, d.Remaining, d.Banned, b.remaining(), b.banned())
		}
	}
}

// finish lets the handler of f return.
func (r *pairRun) finish(f *flight) {
	r.logf("finish %+v", f.pairRequest)
	r.open = slices.DeleteFunc(r.open, func(other *flight) bool { return other == f })
	for _, c := range f.charges {
		c.settle(c.budget.rule.finalCost(f.pairRequest))
	}
	var want error
	if f.fails {
		want = errPassword
		for _, b := range f.checked {
			b.charge(b.rule.estimate(f.pairRequest), false)
		}
	}
	if err := r.response(f); !errors.Is(err, want) {
		r.fatalf("the response is %v, want %v", err, want)
	}
	r.checkCounts(0, f.pairRequest, "a finished request")
}

func (r *pairRun) finishAll() {
	for len(r.open) > 0 {
		r.finish(r.open[0])
	}
}

func (r *pairRun) response(f *flight) error {
	f.end()
	select {
	case err := <-f.result:
		return err
	case <-time.After(patience):
		return errors.New("no response")
	}
}

// sleep first finishes the requests that hold estimates, because the model does not cover refunds of
// events that have been refilled. Other streams and slots stay open.
func (r *pairRun) sleep(d time.Duration) {
	for _, f := range slices.Clone(r.open) {
		if slices.ContainsFunc(f.charges, func(c *charge) bool { return c.held && !c.budget.rule.has(withSlot) }) {
			r.finish(f)
		}
	}
	time.Sleep(d)
}

// replicate waits until every node knows the bans, plans and holds of the others.
func (r *pairRun) replicate() {
	if len(r.nodes) > 1 {
		time.Sleep(250 * time.Millisecond)
	}
	synctest.Wait()
}

func (r *pairRun) logf(format string, args ...any) {
	r.history = append(r.history, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

func (r *pairRun) fatalf(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(r.history, "\n"))
}
