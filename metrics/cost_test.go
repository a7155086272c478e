package metrics_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/metrics"
	"github.com/stint-go/stint/statuspage"
)

// allocated returns the fewest bytes that a call of f allocates, which leaves out the filling of pools.
func allocated(f func()) int64 {
	least := int64(math.MaxInt64)
	for range 10 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, int64(after.TotalAlloc-before.TotalAlloc))
	}
	return least
}

// People watch a node during an attack, when it has the most bans, and logins need the lock that guards those.
func TestWatchingCopiesNoRecords(t *testing.T) {
	const few, many = 50, 2050
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, ctx := r.Cluster(1)[0], r.Context()
		page, err := statuspage.Handler(node, statuspage.Options{IsAdmin: func(*http.Request) bool { return true }})
		if err != nil {
			r.Fatal(err)
		}
		get := func(h http.Handler, path string) []byte {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			if w.Code != http.StatusOK {
				r.Fatalf("%s: %d %s", path, w.Code, w.Body)
			}
			return w.Body.Bytes()
		}
		limits := []stint.Limit{stint.PerHour(5).WithName("a"), stint.PerHour(5).WithName("b").WithMode(stint.Local)}
		fill := func(from, to int) {
			for i := from; i < to; i++ {
				l, key := node.Limiter(limits[i%2]), fmt.Sprint(i)
				_, err := l.Hold(ctx, key, 1, time.Minute)
				if err := errors.Join(err, l.SetOverride(ctx, key, stint.PerHour(9), time.Time{}), l.Ban(ctx, key, time.Minute)); err != nil {
					r.Fatal(err)
				}
			}
			r.Sync()
		}

		// The scrape runs only Stint's collector. Prometheus's process collector and text encoder use pooled buffers,
		// which the race detector drops at random, so their allocations vary by more than this test looks for.
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(metrics.New(node, nil))
		scrape := func() {
			if families, err := registry.Gather(); err != nil || len(families) == 0 {
				r.Fatalf("got %d metrics and error %v, want some and no error", len(families), err)
			}
		}

		watchers := []struct {
			name           string
			watch          func()
			perKey, before int64 // bytes
		}{
			{name: "Stats", watch: func() { node.Stats() }},
			{name: "Problems", watch: func() { node.Problems() }},
			{name: "scrape", watch: scrape},
			{name: "page", watch: func() { get(page, "/v1/top"); get(page, "/v1/problems"); get(page, "/v1/stats") }},
			{name: "page's bans", watch: func() { get(page, "/v1/bans?n=20&hide_keys=true") }, perKey: 8}, // a pointer
		}
		fill(0, few)
		for i, w := range watchers {
			watchers[i].before = allocated(w.watch)
		}
		fill(few, many)
		for _, w := range watchers {
			const noise = 6
			if got := (allocated(w.watch) - w.before) / (many - few); got > w.perKey+noise {
				r.Errorf("%s allocates %d bytes for each key with a ban, a hold and an override, want %d", w.name, got, w.perKey)
			}
		}

		var listed api.BansResponse
		if err := json.Unmarshal(get(page, "/v1/bans"), &listed); err != nil || len(listed.Bans) != len(node.Bans()) {
			r.Fatalf("got %d of %d bans: %v", len(listed.Bans), len(node.Bans()), err)
		}
		all := listed.Bans
		for _, n := range []int{1, 20, many/2 + 1, many + 1} {
			var first api.BansResponse
			if err := json.Unmarshal(get(page, fmt.Sprint("/v1/bans?n=", n)), &first); err != nil || len(first.Bans) != min(n, many) {
				r.Fatalf("asked for %d bans, got %d: %v", n, len(first.Bans), err)
			}
			for i, ban := range first.Bans {
				if ban.Limit != all[i].Limit || ban.Key != all[i].Key {
					r.Fatalf("ban %d of %d is %v, want %v", i, n, ban, all[i])
				}
			}
		}
		for _, want := range []int{many, 0} {
			if s := node.Stats(); s.Bans != want || s.Holds != want {
				r.Errorf("%d bans and %d holds, want %d of each", s.Bans, s.Holds, want)
			}
			time.Sleep(time.Minute)
		}
	})
}
