package httplimit

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func goroutinesCreated() uint64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func TestAdmitStartsNoGoroutine(t *testing.T) {
	for name, end := range map[string]func(*Admission){"Finish": func(a *Admission) { a.Finish(200) }, "Abandon": (*Admission).Abandon} {
		testkit.Bubble(t, func(t *testing.T) {
			checker, err := NewChecker(alone(t), Options{Rules: []Rule{
				{Limit: stint.PerHour(1000).WithName("held"), Outcome: CountStatus(401)},
				{Limit: stint.PerHour(1000).WithName("not-held"), Outcome: CountStatus(401).WithoutHold()},
			}})
			if err != nil {
				t.Fatal(err)
			}
			const requests = 200
			before := goroutinesCreated()
			for range requests {
				ctx, cancel := context.WithCancel(t.Context())
				a, _ := checker.Admit(httptest.NewRecorder(), request().WithContext(ctx), "")
				end(a)
				cancel()
			}
			if n := goroutinesCreated() - before; n > requests/10 { // the count is of the whole process
				t.Errorf("%s: %d requests started %d goroutines", name, requests, n)
			}
		})
	}
}

// A caller that is locked out goes on with new names, or from new addresses.
func TestDeniedLoginCreatesNoKey(t *testing.T) {
	for lockout, attempt := range map[string]func(i int) (address, name string){
		"login-address": func(i int) (string, string) { return "192.0.2.1", fmt.Sprint("user", i) },
		"login-account": func(i int) (string, string) { return fmt.Sprint("192.0.2.", i), "ann" },
		"a ban":         func(i int) (string, string) { return "198.51.100.1", fmt.Sprint("user", i) },
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			perHour := func(name string) stint.Limit { return stint.PerHour(5).WithName(name).WithMode(stint.Owner) }
			var checkers []*Checker
			for _, node := range r.Cluster(3) {
				checker, err := NewChecker(node, Options{Rules: []Rule{
					{Limit: perHour("login"), Key: Join(Key{}, Argument()), Outcome: CountStatus(401)},
					{Limit: perHour("login-address"), Outcome: CountStatus(401)},
					{Limit: perHour("login-account"), Key: Argument(), Outcome: CountStatus(401)},
				}})
				if err != nil {
					r.Fatal(err)
				}
				checkers = append(checkers, checker)
			}
			if err := r.Nodes[0].Ban(r.Context(), "198.51.100.1", perHour("login-address"), time.Hour); err != nil {
				r.Fatal(err)
			}
			guess := func(from, to int) (keys, holds int64) {
				for i := from; i < to; i++ {
					address, name := attempt(i)
					req := request()
					req.RemoteAddr = address + ":1"
					a, _ := checkers[i%3].Admit(httptest.NewRecorder(), req, name)
					a.Finish(401)
				}
				r.Sync()
				for _, node := range r.Nodes {
					stats := node.Stats()
					keys += int64(stats.Keys)
					for _, l := range stats.Limits {
						holds += l.Allowed
					}
				}
				return keys, holds
			}
			keys, holds := guess(0, 5)
			if keysAfter, holdsAfter := guess(5, 65); keysAfter > keys || holdsAfter != holds {
				r.Errorf("60 denials by %s added %d keys, and %d holds to replicate", lockout, keysAfter-keys, holdsAfter-holds)
			}
		})
	}
}

// The table may lack a denial by an earlier rule, so a later one must not get ahead of it and start its ban.
func TestLimitWithABanKeepsItsTurn(t *testing.T) {
	node, account := alone(t), stint.PerHour(1).WithName("account").WithBan(time.Hour)
	m := &limiter{node: node, budgets: inside.Of(node).Budgets}
	rulings := []Ruling{{Policy: stint.PerHour(1), N: 1, hold: new(requestHold)}, {Policy: account, Key: "ann", N: 1, hold: new(requestHold)}}
	for want, state := range []string{"exhausted", "banned"} {
		node.Allow("ann", account)
		got, _ := m.likelyDenial(rulings)
		if m.mustPrecede(rulings, got) > 0 {
			got = 0
		}
		if got != want {
			t.Errorf("if the account is %s, rule %d goes first, want %d", state, got, want)
		}
	}
}

// The middleware reuses the memory of a denial, but not if the program may have kept its verdict.
func TestKeptVerdictOutlastsLaterDenials(t *testing.T) {
	var kept []*Verdict
	for name, o := range map[string]Options{
		"Observe": {Observe: func(_ *http.Request, v *Verdict) { kept = append(kept, v) }},
		"Denied":  {Denied: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { kept = append(kept, From(r.Context())) })},
		"Logger":  {Logger: slog.New(keepingLog{slog.DiscardHandler, &kept})},
	} {
		kept, o.Rules = nil, []Rule{{Limit: stint.Blocked(), Key: Header("Host")}}
		h := Must(alone(t), o)(http.NotFoundHandler())
		for _, host := range []string{"first", "second"} {
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://"+host, nil))
		}
		if len(kept) != 2 || len(kept[0].Rulings) != 1 || kept[0].Rulings[0].Key != "first" {
			t.Errorf("%s: the first verdict has changed: %+v", name, kept)
		}
	}
}

// A keepingLog keeps verdicts, as a handler does that writes in the background.
type keepingLog struct {
	slog.Handler
	kept *[]*Verdict
}

func (keepingLog) Enabled(context.Context, slog.Level) bool { return true }

func (l keepingLog) Handle(ctx context.Context, _ slog.Record) error {
	*l.kept = append(*l.kept, From(ctx))
	return nil
}
