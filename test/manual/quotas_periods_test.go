package manual_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// rulePerPeriod has the code of "Offer plans with different periods" in docs/reference/quotas.md.
func rulePerPeriod(node *stint.Node, mode stint.Mode) http.Handler {
	user := httplimit.ValueFunc(func(r *http.Request) any { return r.URL.Path })
	isPaid := func(r *http.Request) bool { return r.URL.RawQuery == "paid" }

	costIf := func(paid bool) func(*http.Request) int64 {
		return func(r *http.Request) int64 {
			if isPaid(r) != paid {
				return 0 // the rule does not apply
			}
			return 1
		}
	}
	rules := []httplimit.Rule{
		{Limit: stint.Limit{Name: "free", Events: 500, Calendar: stint.CalendarMonth}, Key: user, Cost: costIf(false)},
		{Limit: stint.Limit{Name: "paid", Events: 200, Calendar: stint.CalendarDay}, Key: user, Cost: costIf(true)},
	}

	for i := range rules {
		rules[i].Limit.Mode = mode
	}
	return httplimit.Must(node, httplimit.Options{Rules: rules})(serveOK)
}

// Each day has three new replicas.
func TestRulePerPeriod(t *testing.T) {
	for name, mode := range map[string]stint.Mode{"gossip": stint.Auto, "Redis alone": stint.Strict} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			var redis *redistest.VirtualClient
			if mode == stint.Strict {
				redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				config := func(i int) stint.Config {
					if redis == nil {
						cfg := r.Config(i)
						cfg.StateFile = filepath.Join(dir, strconv.Itoa(i))
						return cfg
					}
					store, err := strict.New(redis, nil)
					must(r.T, err)
					return stint.Config{Strict: store, MaxKeys: nodetest.MaxKeys, Logger: slog.New(slog.DiscardHandler)}
				}
				type visit struct {
					target  string
					allowed int
				}
				start := time.Now()
				for _, day := range []struct {
					number time.Duration
					visits []visit
				}{
					{0, []visit{{"/acme?free", 500}}},
					{7, []visit{{"/acme?paid", 200}, {"/acme?free", 0}, {"/acme?paid", 0}, {"/globex?free", 500}}},
					{8, []visit{{"/acme?free", 0}, {"/acme?paid", 200}}},
					{9, []visit{{"/acme?paid", 200}, {"/acme?free", 0}}},
				} {
					time.Sleep(time.Until(start.Add(day.number * 24 * time.Hour)))
					var nodes []*stint.Node
					var replicas []http.Handler
					for i := range 3 {
						node := r.Open(config(i))
						must(r.T, node.Ready(r.Context()))
						nodes, replicas = append(nodes, node), append(replicas, rulePerPeriod(node, mode))
					}
					for _, v := range day.visits {
						allowed := 0
						for i := range 510 {
							w := httptest.NewRecorder()
							replicas[i/100%3].ServeHTTP(w, httptest.NewRequest("GET", v.target, nil))
							if w.Code == http.StatusOK {
								allowed++
							}
							if i%100 == 99 {
								r.Sync()
							}
						}
						if allowed != v.allowed {
							r.Errorf("day %d, %s: %d allowed, want %d", day.number, v.target, allowed, v.allowed)
						}
					}
					r.Sync()
					for _, node := range nodes {
						node.Stop()
					}
				}
			})
		})
	}
}
