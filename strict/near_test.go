package strict_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/strict"
)

// nearQuotas returns a monthly quota, and a sample of the other algorithms.
func nearQuotas(t *testing.T, events int64) []stint.Limit {
	monthly := stint.Limit{Events: events, Calendar: stint.CalendarMonth, Algorithm: stint.FixedWindow, Near: 0.8}
	return append(testkit.Sample(t, 1, 4, quotas(events, 0.8)), monthly)
}

// three returns members whose flushes are out of phase, as those of separate processes are.
func (f *virtualFleet) three() (nodes []*stint.Node) {
	for i := range 3 {
		nodes = append(nodes, f.member(i))
		time.Sleep(37 * time.Millisecond)
	}
	return nodes
}

// replace replaces the nodes in turn.
func (f *virtualFleet) replace(nodes []*stint.Node) {
	for i, old := range nodes {
		cfg := f.memberConfig(len(nodes) + i)
		cfg.Join = []string{nodetest.IP(i) + ":7946"}
		nodes[i] = f.open(cfg)
		if err := errors.Join(nodes[i].Ready(bg), old.Close(bg)); err != nil {
			f.Fatal(err)
		}
		time.Sleep(337 * time.Millisecond)
	}
}

// flow takes events one by one from the nodes in turn, and then lets them replicate.
func (f *virtualFleet) flow(nodes []*stint.Node, events int64, pause time.Duration) {
	f.Helper()
	for i := range int(events) {
		f.take(nodes[i%len(nodes)], 1)
		time.Sleep(pause)
	}
	time.Sleep(250 * time.Millisecond)
}

func TestNearRestoresAfterPause(t *testing.T) {
	testkit.Long(t)
	for _, replaced := range []bool{true, false} {
		for _, after := range testkit.Size([]int64{65}, []int64{0, 1, 3, 65}, []int64{0, 1, 2, 3, 10, 65, 500}) {
			t.Run(fmt.Sprintf("replaced=%v,takes=%d", replaced, after), func(t *testing.T) {
				withFleet(t, nearQuotas(t, 100_000), func(f *virtualFleet) {
					nodes := f.three()
					f.flow(nodes, 120, time.Millisecond)
					time.Sleep(5 * time.Second)
					if f.lose(); replaced {
						f.replace(nodes)
					}
					f.flow(nodes, after, 30*time.Millisecond)
					for _, n := range nodes {
						f.checkUsed(n, 120+after)
						if d := n.Peek(key, f.limit); d.Remaining != 100_000-120-after {
							f.Errorf("got %+v, want %d used", d, 120+after)
						}
					}
					time.Sleep(5 * time.Second)
					f.checkUsed(f.standalone(), 120+after)
				})
			})
		}
	}
}

// The restoring node has not received the takes of the others.
func TestNearEnforcesSmallQuotaAfterLoss(t *testing.T) {
	withFleet(t, nearQuotas(t, 10), func(f *virtualFleet) {
		nodes := f.three()
		f.flow(nodes, 5, time.Second)
		f.lose()
		f.flow(nodes, 3, 0)
		f.flow(nodes, 2, 0)
		if d := nodes[2].Allow(key, f.limit); d.OK {
			f.Errorf("got %+v for the eleventh event, want a denial", d)
		}
	})
}

// counting is a distant Client that counts the calls for key.
type counting struct {
	distant
	calls *atomic.Int64
}

func (c counting) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	if len(keys) > 0 && strings.Contains(keys[0], key) {
		c.calls.Add(1)
	}
	return c.distant.Eval(ctx, script, keys, args)
}

func TestNearCompletesRestoreOfIdleKey(t *testing.T) {
	withFleet(t, nearQuotas(t, 100_000), func(f *virtualFleet) {
		var calls atomic.Int64
		var nodes []*stint.Node
		for i := range 3 {
			cfg := f.memberConfig(i)
			cfg.Strict, _ = strict.New(counting{distant{f.redis}, &calls}, nil)
			nodes = append(nodes, openNode(f, cfg))
		}
		time.Sleep(3 * time.Second)
		f.flow(nodes, 120, 0)
		f.lose()
		f.flow(nodes, 30, 0)
		h, _ := nodes[0].Hold(bg, key, f.limit, 5, time.Minute)
		h.Settle(bg, 1)
		time.Sleep(6 * time.Second)
		f.checkUsed(f.standalone(), 151)
		calls.Store(0)
		if time.Sleep(10 * time.Second); calls.Load() != 0 {
			f.Errorf("got %d calls for an idle key, want none", calls.Load())
		}
	})
}

// The other node's leases make every response provisional.
func TestNearStopsRechecking(t *testing.T) {
	withFleet(t, quotas(100_000, 0.8)[:1], func(f *virtualFleet) {
		var calls atomic.Int64
		cfg := f.memberConfig(0)
		cfg.Strict, _ = strict.New(counting{distant{f.redis}, &calls}, nil)
		idle, busy := openNode(f, cfg), []*stint.Node{f.standalone()}
		f.flow(busy, 20, 0)
		f.take(idle, 1)
		f.flow(busy, 15, time.Second)
		calls.Store(0)
		if f.flow(busy, 5, time.Second); calls.Load() != 0 {
			f.Errorf("got %d calls from an idle node, want none", calls.Load())
		}
	})
}

// A client that lacks the usage recreates the record, and the key is never idle after that.
func TestNearRestoresBusyKey(t *testing.T) {
	withFleet(t, nearQuotas(t, 100_000), func(f *virtualFleet) {
		nodes, outsider := f.three(), f.standalone()
		f.flow(nodes, 120, 0)
		f.lose()
		outsider.Unban(bg, key, f.limit)
		f.flow(nodes, 12, 300*time.Millisecond)
		f.checkUsed(outsider, 132)
	})
}

// Redis loses nothing, but gossip overtakes pending writes and trails refunds.
func TestNearCountsOnceWithoutLoss(t *testing.T) {
	withFleet(t, nearQuotas(t, 100_000), func(f *virtualFleet) {
		nodes, outsider, random := f.three(), f.standalone(), testkit.Rand(f.T)
		used := int64(500)
		f.take(nodes[0], used)
		for range testkit.Size(4, 30, 300) {
			time.Sleep(3 * time.Second)
			for range 25 {
				n, events := nodes[random.IntN(3)], 1+random.Int64N(9)
				switch random.IntN(15) {
				case 0:
					refunded, _ := n.Return(bg, key, f.limit, events)
					used -= refunded
				case 1:
					h, _ := n.Hold(bg, key, f.limit, 10, time.Minute)
					time.Sleep(20 * time.Millisecond)
					h.Settle(bg, events)
					used += events
				case 2, 3:
					n.Usage(bg, key, f.limit)
				default:
					f.take(n, events)
					used += events
				}
				time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond)
			}
			time.Sleep(250 * time.Millisecond)
			if f.checkUsed(outsider, used); f.Failed() {
				return
			}
		}
	})
}

func TestOwnUsageMakesDenialFinal(t *testing.T) {
	withFleet(t, nearQuotas(t, 100), func(f *virtualFleet) {
		n := f.standalone()
		for range 20 {
			f.take(n, 1)
		}
		take, into := stint.Take{Limit: f.limit, Key: key, N: 45}, make([]stint.Decision, 2)
		if ok, err := n.TakeAll(bg, []stint.Take{take, take}, into); ok || into[1].RetryAfter < time.Hour {
			f.Errorf("got %+v, %v, want a denial with its whole wait", into[1], err)
		}
		n.Charge(bg, key, f.limit, 100)
		if d := n.PeekN(key, f.limit, 0); !d.OK && d.RetryAfter < time.Hour {
			f.Errorf("got %+v for no events, want the whole wait", d)
		}
	})
}
