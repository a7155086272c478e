package modes_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

// An early denial changes only how soon a request is denied. These tests send the same random requests through two
// middlewares, of which one denies nothing early because its taker has no Return.

// withoutReturn hides taker's method Return behind a field.
func withoutReturn(taker stint.Taker) stint.Taker {
	switch taker := taker.(type) {
	case *stint.Node:
		return struct {
			*stint.Node
			Return bool
		}{Node: taker}
	case *client.Client:
		return struct {
			*client.Client
			Return bool
		}{Client: taker}
	}
	return struct {
		refundingRegionalNode
		Return bool
	}{refundingRegionalNode: taker.(refundingRegionalNode)}
}

// A refundingRegionalNode also changes the keys of refunds and peeks. It still inherits TakeAll.
type refundingRegionalNode struct{ regionalNode }

func (n refundingRegionalNode) Return(ctx context.Context, key string, l stint.Limit, events int64) (int64, error) {
	return n.Node.Return(ctx, region+key, l, events)
}

func (n refundingRegionalNode) PeekN(key string, l stint.Limit, events int64) stint.Decision {
	return n.Node.PeekN(region+key, l, events)
}

// eachTakerAndWrapper is eachTaker, and also runs test on a wrapper. The taker adds prefix to its keys.
func eachTakerAndWrapper(t *testing.T, test func(g *gateway, taker stint.Taker, prefix string)) {
	eachTaker(t, func(g *gateway, taker stint.Taker) { test(g, taker, "") })
	t.Run("wrapper", func(t *testing.T) {
		onOneNode(t, func(g *gateway) { test(g, refundingRegionalNode{regionalNode{g.first}}, region) })
	})
}

// timedService returns a limited handler that works for the given time, and then responds with 204.
func timedService(taker stint.Taker, slotWait, work time.Duration, rules ...httplimit.Rule) http.Handler {
	limited := httplimit.Must(taker, httplimit.Options{Rules: rules, SlotWait: slotWait})
	return limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(work)
		httplimit.SetCost(r.Context(), 150)
		w.WriteHeader(http.StatusNoContent)
	}))
}

// An exchange is what a client saw of one request.
type exchange struct {
	Served, Left     bool
	Took, RetryAfter time.Duration
}

// exchangeWith sends a request of a client that disconnects after timeout.
func exchangeWith(service http.Handler, tenant string, timeout time.Duration) exchange {
	ctx, leave := context.WithCancel(context.Background())
	defer leave()
	defer time.AfterFunc(timeout, leave).Stop()

	w, start := httptest.NewRecorder(), time.Now()
	service.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://"+tenant, nil))
	seconds, _ := strconv.Atoi(w.Header().Get("Retry-After"))
	return exchange{w.Code == http.StatusNoContent, ctx.Err() != nil, time.Since(start), time.Duration(seconds) * time.Second}
}

// An orderStep is one request, with what preceded it and what it left behind.
type orderStep struct {
	exchange
	Before, Counts string
}

// playOrder sends requests one at a time, between charges, resets, bans and other requests' holds. The seed determines
// them all. No limit refills meanwhile, so the time of a decision cannot change it. name makes the limits' names unique.
func (g *gateway) playOrder(taker stint.Taker, prefix, name string, seed uint64) (steps []orderStep) {
	random := rand.New(rand.NewPCG(seed, 0))
	maybeBan := func() string { return []string{"", "", " ban=3h"}[random.IntN(3)] }
	slot := g.perTenant("slot"+name, stint.Concurrent(1).String())
	money := estimated(g.limit("money"+name, "1000/day"+maybeBan()), 400)
	rate := g.perTenant("rate"+name, "2/h"+maybeBan())
	quota := g.perTenant("quota"+name, "5/month calendar=month anchor=17"+maybeBan())
	money.DryRun = random.IntN(4) == 0
	quota.DryRun = random.IntN(2) == 0 || prefix != "" // two enforced takes would use the wrapper's inherited TakeAll
	rules := []httplimit.Rule{slot, money, rate, quota}
	random.Shuffle(len(rules), func(i, j int) { rules[i], rules[j] = rules[j], rules[i] })
	service := timedService(taker, []time.Duration{time.Second, time.Second, 0}[seed%3], 0, rules...)

	streamTaker := taker
	if _, isClient := taker.(io.Closer); isClient { // only the daemon knows another replica's estimates
		streamTaker = g.first
	}
	streams := timedService(streamTaker, 0, 2*time.Second, estimated(money.Limit, 680))

	ctx, key := g.Context(), prefix+"k"
	counted := []stint.Limit{money.Limit, rate.Limit, quota.Limit}
	for range 25 {
		var step orderStep
		next := time.Now().Add(3 * time.Second)
		switch l := counted[random.IntN(len(counted))]; random.IntN(10) {
		case 0, 1:
			step.Before = "charge " + l.Name
			g.second.Charge(ctx, key, l, l.Events)
		case 2:
			step.Before = "ban " + l.Name
			g.second.Ban(ctx, key, l, 2*time.Hour)
		case 3:
			step.Before = "unban " + l.Name
			g.second.Unban(ctx, key, l)
		case 4, 5:
			step.Before = "reset"
			for _, l := range counted {
				g.second.Unban(ctx, key, l)
				g.second.Reset(ctx, key, l)
			}
		case 6, 7:
			step.Before = "estimate"
			go exchangeWith(streams, "k", time.Minute)
		}
		occupied := []time.Duration{0, 1100 * time.Millisecond, 2 * time.Second}[random.IntN(3)]
		g.holdFor(occupied, key, slot.Limit, 1)
		time.Sleep(500 * time.Millisecond)

		timeout := []time.Duration{300 * time.Millisecond, time.Minute, time.Minute}[random.IntN(3)]
		step.exchange = exchangeWith(service, "k", timeout)

		time.Sleep(time.Until(next))
		for _, l := range counted {
			d := g.first.Peek(key, l)
			step.Counts += fmt.Sprintf("[%d left, banned: %t]", d.Remaining, d.Banned)
		}
		steps = append(steps, step)
	}
	return steps
}

func TestEarlyDenialsOnlyComeSooner(t *testing.T) {
	eachTakerAndWrapper(t, func(g *gateway, taker stint.Taker, prefix string) {
		count := testkit.Size(6, 30, 60)
		if g.first != g.second { // a cluster's virtual time costs far more
			count = testkit.Size(2, 2, 10)
			testkit.Long(g.T)
		}
		seeds, sooner := 0, 0
		for seed := range testkit.Seeds(g.T, count) {
			var early, usual []orderStep
			var both sync.WaitGroup
			both.Go(func() { early = g.playOrder(taker, prefix, fmt.Sprint("-early", seed), seed) })
			both.Go(func() { usual = g.playOrder(withoutReturn(taker), prefix, fmt.Sprint("-usual", seed), seed) })
			both.Wait()

			seeds++
			for i, got := range early {
				want := usual[i]
				// The decisions can be a second apart, and Retry-After is rounded up.
				sameWait := want.Left || (got.RetryAfter-want.RetryAfter).Abs() <= 2*time.Second
				if got.Served != want.Served || got.Counts != want.Counts || !sameWait {
					g.Errorf("seed %d, request %d:\n got %+v\nwant %+v", seed, i, got, want)
					break
				}
				if want.Took-got.Took > 250*time.Millisecond {
					sooner++
				}
			}
		}
		if seeds > 5 && sooner == 0 {
			g.Error("no denial came sooner, so the two middlewares do not differ")
		}
	})
}

// Requests overlap, but each keeps the only slot for longer than the rate needs to refill.
func TestSlotsKeepACallerWithinItsRate(t *testing.T) {
	eachTakerAndWrapper(t, func(g *gateway, taker stint.Taker, _ string) {
		rules := []httplimit.Rule{g.perTenant("rate", "5/s burst=1"), g.perTenant("slot", stint.Concurrent(1).String())}
		services := map[string]http.Handler{
			"early": timedService(taker, 10*time.Second, 250*time.Millisecond, rules...),
			"usual": timedService(withoutReturn(taker), 10*time.Second, 250*time.Millisecond, rules...),
		}
		for seed := range testkit.Seeds(g.T, testkit.Size(1, 5, 20)) {
			random := rand.New(rand.NewPCG(seed, 0))
			var requests sync.WaitGroup
			for i := range 10 {
				for tenant, service := range services {
					requests.Go(func() {
						if got := exchangeWith(service, tenant, time.Minute); !got.Served {
							g.Errorf("%s, request %d: got %+v", tenant, i, got)
						}
					})
				}
				time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
			}
			requests.Wait()
		}
	})
}

// A caller exceeds its rate once. Then it sends three calls together each second, which its slot keeps within the rate.
func TestOneDenialDoesNotCauseMore(t *testing.T) {
	onOneNode(t, func(g *gateway) {
		rate, slot := g.perTenant("rate", "5/s burst=1"), g.perTenant("slot", stint.Concurrent(1).String())
		service := timedService(g.first, 10*time.Second, 250*time.Millisecond, rate, slot)
		g.charge("k", rate.Limit, 1)
		if exchangeWith(service, "k", time.Minute).Served {
			g.Fatal("the rate did not deny the first request")
		}

		var requests sync.WaitGroup
		for second := 1; second <= 5; second++ {
			time.Sleep(970 * time.Millisecond)
			for range 3 {
				requests.Go(func() {
					if got := exchangeWith(service, "k", time.Minute); !got.Served && second > 1 {
						g.Errorf("after %d s: got %+v", second, got)
					}
				})
				time.Sleep(10 * time.Millisecond)
			}
		}
		requests.Wait()
	})
}
