package httplimit

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/testkit"
)

func TestOrderOfOwnAndSharedHolds(t *testing.T) {
	for _, c := range []struct {
		rules string
		want  []int
	}{
		{"shared slot, own slot", []int{1, 0}},
		{"shared estimate, own slot", []int{1, 0}},
		{"shared estimate, own estimate", []int{1, 0}},
		{"shared slot, shared rate, own slot", []int{2, 0, 1}},
		{"shared slot, own slot, own slot", []int{1, 2, 0}},
		{"shared estimate, own estimate, own estimate", []int{1, 2, 0}},
		{"shared slot, own estimate, own slot", []int{2, 0, 1}},

		// An estimate overtakes no slots.
		{"shared slot, own estimate", []int{0, 1}},
		{"shared estimate, shared slot, own estimate", []int{0, 1, 2}},
		{"shared slot, shared estimate, own estimate", []int{0, 2, 1}},

		// Only a caller's own hold moves, and only to overtake a shared hold.
		{"shared slot, shared slot", []int{0, 1}},
		{"shared slot, own rate", []int{0, 1}},
		{"shared rate, own slot", []int{0, 1}},
		{"own estimate, own slot", []int{0, 1}},
	} {
		var rulings []Ruling
		for text := range strings.SplitSeq(c.rules, ", ") {
			r := Ruling{rule: &rule{Key: Header("User")}}
			owner, kind, _ := strings.Cut(text, " ")
			if owner == "shared" {
				r.rule.Key = Everyone()
			}
			if kind != "rate" {
				r.hold = &requestHold{slots: kind == "slot"}
			}
			rulings = append(rulings, r)
		}
		if got := sharedLast(rulings, nil); !slices.Equal(got, c.want) {
			t.Errorf("%s: the order is %v, want %v", c.rules, got, c.want)
		}
	}
}

// A slotQueue is a node with one slot for each user, for which a request waits two seconds.
type slotQueue struct {
	*testing.T
	node *stint.Node
	slot Rule
}

func withSlotQueue(t *testing.T, test func(q slotQueue)) {
	testkit.Bubble(t, func(t *testing.T) {
		test(slotQueue{T: t, node: alone(t), slot: Rule{Limit: stint.Concurrent(1).WithName("slot"), Key: Header("User")}})
	})
}

func (q slotQueue) rule(name, text string) Rule {
	return Rule{Limit: limit(q, name, text), Key: Header("User")}
}

// exhausted returns a rule under which ann has no events left.
func (q slotQueue) exhausted(name, text string) Rule {
	r := q.rule(name, text)
	q.node.AllowN("ann", r.Limit, r.Limit.Events)
	return r
}

// holdAll holds all of ann's events or slots under r.
func (q slotQueue) holdAll(r Rule) {
	if h, err := q.node.Hold(q.Context(), "ann", r.Limit, r.Limit.Events, time.Minute); err != nil || !h.OK {
		q.Fatalf("Hold = %+v, %v", h, err)
	}
}

// service puts the slot, and then rules, in front of a handler.
func (q slotQueue) service(taker stint.Taker, rules ...Rule) http.Handler {
	h, _ := stand(q, taker, Options{Rules: append([]Rule{q.slot}, rules...), SlotWait: 2 * time.Second})
	return h
}

// deny sends a request of ann that must be denied, and returns how long that took.
func (q slotQueue) deny(h http.Handler) time.Duration {
	q.Helper()
	start := time.Now()
	if resp := get(h, "User", "ann"); resp.StatusCode != http.StatusTooManyRequests {
		q.Errorf("got %s, want 429", resp.Status)
	}
	return time.Since(start)
}

func TestCertainDenialDoesNotQueueForSlots(t *testing.T) {
	dryRun := func(r Rule) Rule {
		r.DryRun = true
		return r
	}
	estimate := func(r Rule) Rule {
		r.Outcome = ReportedCost()
		return r
	}
	for name, rules := range map[string]func(q slotQueue) []Rule{
		"beside a dry run that would start a ban": func(q slotQueue) []Rule {
			return []Rule{dryRun(q.exhausted("trial", "1/h ban=1h")), q.exhausted("rate", "1/h")}
		},
		"beside a dry run's estimate with a ban": func(q slotQueue) []Rule {
			return []Rule{dryRun(estimate(q.rule("trial", "1/h ban=1h"))), q.exhausted("rate", "1/h")}
		},
		// The rate refills within two waits for slots, but not within one.
		"a dry run's slot adds no wait": func(q slotQueue) []Rule {
			return []Rule{dryRun(q.rule("trial", stint.Concurrent(1).String())), q.exhausted("rate", "1/3s")}
		},
		"an estimate adds no wait": func(q slotQueue) []Rule {
			return []Rule{estimate(q.rule("tokens", "100/h")), q.exhausted("rate", "1/3s")}
		},
		"a rule without an Outcome counts holds as consumed": func(q slotQueue) []Rule {
			rate := q.rule("rate", "1/h")
			q.holdAll(rate)
			return []Rule{rate}
		},
		"a ban outlasts the estimates": func(q slotQueue) []Rule {
			tokens := estimate(q.rule("tokens", "100/h"))
			q.holdAll(tokens)
			q.node.Ban(q.Context(), "ann", tokens.Limit, time.Hour)
			return []Rule{tokens}
		},
	} {
		withSlotQueue(t, func(q slotQueue) {
			q.holdAll(q.slot)
			if took := q.deny(q.service(q.node, rules(q)...)); took > 0 {
				q.Errorf("%s: the request queued for %v", name, took)
			}
		})
	}
}

// If the takes went first, one by one, the quota would pay for a request that gets no slot.
func TestWithoutTakeAllSlotsComeFirst(t *testing.T) {
	withSlotQueue(t, func(q slotQueue) {
		taker := struct {
			*stint.Node
			TakeAll bool // hides the method
		}{Node: q.node}
		defaultLog(q.T)
		quota := q.rule("quota", "10/day")
		h := q.service(taker, quota, q.exhausted("rate", "1/h"))
		q.deny(h) // the middleware learns that the rate is exhausted

		q.holdAll(q.slot)
		before := q.node.Peek("ann", quota.Limit).Remaining
		q.deny(h)
		if after := q.node.Peek("ann", quota.Limit).Remaining; after != before {
			q.Errorf("the quota fell from %d to %d", before, after)
		}
	})
}

// A nodeWithoutBans denies without banning, as a node does that has no room for more bans.
type nodeWithoutBans struct{ *stint.Node }

func (n nodeWithoutBans) Take(ctx context.Context, key string, l stint.Limit, events int64) (stint.Decision, error) {
	return n.Node.Take(callopt.NoBan(ctx), key, l, events)
}

// An early take would have to be repeated after the slots, since only then may it start a ban.
func TestDenialThatMayStartABanCountsOnce(t *testing.T) {
	withSlotQueue(t, func(q slotQueue) {
		h := q.service(nodeWithoutBans{q.node}, q.exhausted("rate", "1/h ban=1h"))
		for range 3 {
			q.deny(h)
		}
		var denied int64
		for _, l := range q.node.Stats().Limits {
			denied += l.Denied
		}
		if denied != 3 {
			q.Errorf("%d denials are counted, want 3", denied)
		}
	})
}

// The key has events left in the node's table.
func TestRepeatedDenialPeeksAtNoOwner(t *testing.T) {
	checker, err := NewChecker(alone(t), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for mode, mayHaveOwners := range map[stint.Mode]bool{
		stint.Auto: true, stint.Owner: true, stint.Shared: false, stint.Local: false, stint.Strict: false,
	} {
		r := &Ruling{Policy: stint.PerHour(5).WithMode(mode), Key: "ann", N: 1}
		for repeat, want := range map[bool]bool{false: true, true: !mayHaveOwners} {
			if got := checker.m.worthPeeking(r, repeat); got != want {
				t.Errorf("%v, repeat %t: worthPeeking = %t, want %t", r.Policy, repeat, got, want)
			}
		}
	}
}
