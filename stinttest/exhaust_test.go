package stinttest_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/stinttest"
	"github.com/stint-go/stint/strict"
)

func wantStatus(t *testing.T, replicas []func(string) int, user string, want int) {
	t.Helper()
	for i, get := range replicas {
		if got := get(user); got != want {
			t.Errorf("%s got %d on node %d, want %d", user, got, i, want)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func nodesOf(t *testing.T, n int) []*stint.Node {
	if n == 1 {
		return []*stint.Node{stinttest.Node(t)}
	}
	return stinttest.Cluster(t, n)
}

// everywhere runs f in each mode, on a standalone node and on a cluster.
func everywhere(t *testing.T, name string, f func(t *testing.T, nodes []*stint.Node, mode stint.Mode)) {
	for _, mode := range []stint.Mode{stint.Shared, stint.Local, stint.Owner} {
		for _, n := range []int{1, 3} {
			bubble(t, fmt.Sprint(name, "/", mode, "/", n), func(t *testing.T) { f(t, nodesOf(t, n), mode) })
		}
	}
}

func TestExhaustDeniesOnlyTheCaller(t *testing.T) {
	testkit.Long(t)
	texts := []string{"1/day calendar=day", "1000/month calendar=month zone=Europe/Paris", "5/min ban=1h", "10/s burst=500",
		"1 algorithm=concurrency", "20 algorithm=concurrency"}
	for _, algorithm := range []string{"token-bucket", "leaky-bucket", "fixed-window", "sliding-window", "sliding-log"} {
		for _, rate := range []string{"1/day", "1/s", "1000/day", "100000/s"} {
			texts = append(texts, rate+" algorithm="+algorithm)
		}
	}
	for _, text := range texts {
		limit, err := stint.ParseLimit(text)
		must(t, err)
		everywhere(t, text, func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
			rule := byUser(limit.WithMode(mode))
			replicas := serveAll(nodes, rule)
			wantStatus(t, replicas[len(nodes)-1:], "used", http.StatusOK)
			for _, user := range []string{"used", "new", "new"} {
				stinttest.Exhaust(t, nodes[0], rule, user)
				if user == "used" && len(nodes[0].Bans()) > 0 {
					t.Error("Exhaust banned the caller")
				}
				wantStatus(t, replicas, user, http.StatusTooManyRequests)
			}
			wantStatus(t, replicas[:1], "other", http.StatusOK)
		})
	}
}

func TestExhaustLeavesNoDebt(t *testing.T) {
	everywhere(t, "bucket", func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
		rule := byUser(stint.PerDay(1000).WithMode(mode))
		wantStatus(t, serveAll(nodes, rule), "acme", http.StatusOK)
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		time.Sleep(time.Second)
		for _, node := range nodes {
			if usage, err := node.Usage(t.Context(), rule.Key.For("acme"), rule.Limit); err != nil || usage.Used != 1000 {
				t.Errorf("%s has usage %+v, %v, want 1000", node.Name(), usage, err)
			}
		}
	})
}

// A banned caller has nothing remaining, but still has a budget for when the ban ends.
func TestExhaustOutlastsABan(t *testing.T) {
	testkit.Long(t)
	everywhere(t, "bucket", func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
		rule := byUser(stint.PerDay(5).WithMode(mode))
		replicas := serveAll(nodes, rule)
		must(t, nodes[0].Limiter(rule.Limit).Ban(t.Context(), rule.Key.For("acme"), time.Minute))
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		time.Sleep(2 * time.Minute)
		wantStatus(t, replicas, "acme", http.StatusTooManyRequests)
	})
}

func TestExhaustFollowsTheCallersRate(t *testing.T) {
	testkit.Long(t)
	everywhere(t, "override", func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
		rule := byUser(stint.PerDay(10).WithMode(mode))
		replicas := serveAll(nodes, rule)
		must(t, nodes[len(nodes)-1].SetOverride(t.Context(), rule.Key.For("acme"), rule.Limit, stint.PerDay(500), time.Time{}))
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		wantStatus(t, replicas, "acme", http.StatusTooManyRequests)
	})
	everywhere(t, "changed limit", func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
		rule := byUser(stint.PerDay(10).WithMode(mode))
		replicas, raised := serveAll(nodes, rule), byUser(stint.PerDay(500).WithMode(mode)).Limit
		for _, node := range nodes {
			must(t, node.SetLimit(raised))
		}
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		wantStatus(t, replicas, "acme", http.StatusTooManyRequests)
		if active, _ := nodes[0].Limit("api"); active.Events != 500 {
			t.Errorf("the limit is now %v, want %v", active, raised)
		}
	})
	for _, plan := range []int64{2, 10, 500} {
		everywhere(t, fmt.Sprint("plan ", plan), func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
			rule := byUser(stint.PerDay(10).WithMode(mode))
			rule.Rate = func(*http.Request) (stint.Limit, bool) { return stint.PerDay(plan), true }
			replicas := serveAll(nodes, rule)
			wantStatus(t, replicas[len(nodes)-1:], "acme", http.StatusOK)
			stinttest.Exhaust(t, nodes[0], rule, "acme")
			wantStatus(t, replicas, "acme", http.StatusTooManyRequests)
		})
	}
}

func TestExhaustDefaultPlanThatRefillsQuickly(t *testing.T) {
	everywhere(t, "600/min", func(t *testing.T, nodes []*stint.Node, mode stint.Mode) {
		rule := byUser(stint.PerMinute(600).WithMode(mode))
		rule.Rate = func(*http.Request) (stint.Limit, bool) { return rule.Limit, true }
		replicas := serveAll(nodes, rule)
		wantStatus(t, replicas[len(nodes)-1:], "acme", http.StatusOK)
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		wantStatus(t, replicas, "acme", http.StatusTooManyRequests)
	})
}

func TestExhaustKeys(t *testing.T) {
	user := httplimit.Header("X-User")
	for name, c := range map[string]struct {
		key    httplimit.Key
		values []string
	}{
		"address":   {httplimit.Key{}, []string{"192.0.2.1"}},
		"with port": {httplimit.Key{}, []string{"192.0.2.1:1234"}},
		"folded":    {user.Folded(), []string{"ACME"}},
		"or":        {user.Or(httplimit.Key{}), []string{"acme"}},
		"anonymous": {httplimit.Header("X-Other").Or(httplimit.Key{}), []string{"192.0.2.1"}},
		"join":      {httplimit.Join(user, httplimit.Key{}), []string{"acme", "192.0.2.1"}},
	} {
		bubble(t, name, func(t *testing.T) {
			nodes, rule := nodesOf(t, 1), httplimit.Rule{Limit: stint.PerDay(5), Key: c.key}
			stinttest.Exhaust(t, nodes[0], rule, c.values...)
			wantStatus(t, serveAll(nodes, rule), "acme", http.StatusTooManyRequests)
		})
	}
}

func TestExhaustBlockedLimit(t *testing.T) {
	node, rule := stinttest.Node(t), byUser(stint.Blocked())
	stinttest.Exhaust(t, node, rule, "acme")
	wantStatus(t, serveAll([]*stint.Node{node}, rule), "acme", http.StatusTooManyRequests)
}

func TestExhaustKeepsSlotsOccupied(t *testing.T) {
	bubble(t, "for a day", func(t *testing.T) {
		nodes, rule := nodesOf(t, 1), byUser(stint.Concurrent(2))
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		time.Sleep(24 * time.Hour)
		wantStatus(t, serveAll(nodes, rule), "acme", http.StatusTooManyRequests)
	})
}

func TestExhaustAfterANodeHasStopped(t *testing.T) {
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
		bubble(t, mode.String(), func(t *testing.T) {
			nodes, rule := nodesOf(t, 3), byUser(stint.PerDay(5).WithMode(mode))
			replicas := serveAll(nodes, rule)
			nodes[2].Stop()
			stinttest.Exhaust(t, nodes[0], rule, "acme")
			wantStatus(t, replicas[:2], "acme", http.StatusTooManyRequests)
		})
	}
}

func TestExhaustInRealTime(t *testing.T) {
	testkit.Long(t)
	nodes := nodesOf(t, 3)
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
		rule := byUser(stint.PerDay(1000).WithMode(mode))
		rule.Limit.Name = mode.String()
		stinttest.Exhaust(t, nodes[0], rule, "acme")
		wantStatus(t, serveAll(nodes, rule), "acme", http.StatusTooManyRequests)
	}
}

// An application's test can open its own nodes, to give them a store.
func TestExhaustStrictLimit(t *testing.T) {
	client := redistest.Start(t).VirtualClient()
	for _, text := range []string{"1/day", "1000/day", "1000/day algorithm=sliding-log", "100/day calendar=day", "5/min ban=1h", "20 algorithm=concurrency"} {
		limit, err := stint.ParseLimit(text + " mode=strict")
		must(t, err)
		must(t, client.Flush())
		bubble(t, text, func(t *testing.T) {
			nodes := make([]*stint.Node, 2) // they share only Redis
			for i := range nodes {
				store, err := strict.New(client, nil)
				must(t, err)
				nodes[i], err = stint.Open(stint.Config{Strict: store, MaxKeys: nodetest.MaxKeys})
				must(t, err)
				t.Cleanup(nodes[i].Stop)
			}
			rule := byUser(limit)
			replicas := serveAll(nodes, rule)
			wantStatus(t, replicas[1:], "used", http.StatusOK)
			for _, user := range []string{"used", "new"} {
				stinttest.Exhaust(t, nodes[0], rule, user)
				wantStatus(t, replicas[1:], user, http.StatusTooManyRequests)
				wantStatus(t, replicas[:1], user, http.StatusTooManyRequests)
			}
			wantStatus(t, replicas[:1], "other", http.StatusOK)
		})
	}
}

func TestExhaustFailsIfItCannotDeny(t *testing.T) {
	limit, acme := stint.PerDay(5), []string{"acme"}
	plan := func(*http.Request) (stint.Limit, bool) { return stint.PerDay(500), true }
	for want, c := range map[string]struct {
		rule   httplimit.Rule
		values []string
	}{
		"dry run":           {httplimit.Rule{Limit: limit, DryRun: true}, acme},
		"unlimited":         {byUser(stint.Unlimited()), acme},
		"needs a store":     {byUser(limit.WithMode(stint.Strict)), acme},
		"limit unset":       {httplimit.Rule{Key: httplimit.BasicUser()}, acme},
		"plan is unknown":   {httplimit.Rule{Limit: limit, Key: httplimit.BasicUser(), Rate: plan}, acme},
		"counts by address": {httplimit.PerClient(limit).Rules[0], acme},
		"counts by header":  {byUser(limit), nil},
		"user + address":    {httplimit.Rule{Limit: limit, Key: httplimit.Join(httplimit.BasicUser(), httplimit.Key{})}, acme},
		"for each part":     {byUser(limit), []string{"acme", "other"}},
	} {
		bubble(t, want, func(t *testing.T) {
			record(t, func(t testing.TB) { stinttest.Exhaust(t, stinttest.Node(t), c.rule, c.values...) }).want(want)
		})
	}
	bubble(t, "unlimited override", func(t *testing.T) {
		node, rule := stinttest.Node(t), byUser(limit)
		must(t, node.SetOverride(t.Context(), rule.Key.For("acme"), rule.Limit, stint.Unlimited(), time.Time{}))
		record(t, func(t testing.TB) { stinttest.Exhaust(t, node, rule, "acme") }).want("is unlimited")
	})
	record(t, func(t testing.TB) { stinttest.Exhaust(t, nil, byUser(limit), "acme") }).want("node is nil")
}
