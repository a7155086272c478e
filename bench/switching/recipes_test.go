package switching_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/go-chi/httprate"
	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/stores"
	"github.com/stint-go/stint/xrate"
)

// A recipe returns a limiter of n requests per minute. test/manual checks that docs/switching.md or examples/switching has the same code.
type recipe func(t testing.TB, node *stint.Node, name string, n int) allow

// clientIP is the key of docs/proxies.md.
var clientIP, _ = httplimit.Address(httplimit.AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})

func httprateStore(_ testing.TB, node *stint.Node, name string, n int) allow {
	limited := httprate.LimitBy(n, time.Minute, keyFunc,
		httprate.WithLimitCounter(stores.NewHTTPRate(node, name)), // the new line
	)
	return through(limited)
}

func httprateMiddleware(t testing.TB, node *stint.Node, name string, n int) allow {
	limit := stint.PerMinute(int64(n)).WithAlgorithm(stint.SlidingWindow).WithName(name)
	limited, err := httplimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: clientIP}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.XRateLimit}, Reset: httplimit.ResetUnix},
	})
	must(t, err)
	return through(limited)
}

func newXRate(node *stint.Node, name string, burst int) *xrate.Limiter {
	perSecond := rate.Limit(burst) / 60
	limiter := xrate.NewLimiter(node, name, perSecond, burst) // was rate.NewLimiter(perSecond, burst)
	return limiter
}

func xrateAllow(_ testing.TB, node *stint.Node, name string, n int) allow {
	return func(key string) bool { return newXRate(node, name+key, n).Allow() }
}

func xrateForKey(_ testing.TB, node *stint.Node, name string, burst int) allow {
	perSecond := rate.Limit(burst) / 60
	visitors := node.Limiter(xrate.Limit(perSecond, burst).WithName(name))
	allow := func(key string) bool {
		return xrate.ForKey(visitors, key).Allow()
	}
	return allow
}

func TestXRateMiddlewareFindsClientsAndSendsHeaders(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, name, perSecond, burst := r.Standalone(), "visitors", rate.Limit(1), 2
		limit := xrate.Limit(perSecond, burst).WithName(name)
		limited, err := httplimit.New(node, httplimit.PerClient(limit, "10.0.0.0/8")) // your load balancer's networks
		must(r, err)
		for i, want := range []int{404, 404, 429, 404} {
			req, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
			req.RemoteAddr = "10.0.0.1:1"
			req.Header.Set("X-Forwarded-For", []string{"203.0.113.1", "203.0.113.2"}[i/3])
			limited(http.NotFoundHandler()).ServeHTTP(w, req)
			if w.Code != want || w.Header().Get("RateLimit-Policy") != `"visitors";q=1;w=1;stint-burst=2` || (w.Header().Get("Retry-After") == "1") != (want == 429) {
				r.Errorf("request %d: got %d with %v, want %d", i+1, w.Code, w.Header(), want)
			}
		}
	})
}

func TestXRateRecipeReportsDenials(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		allow := xrateForKey(r, node, "visitors", 5)
		for range 300 {
			allow("ann")
		}
		if got := node.Stats().Limits[0]; got.Allowed != 5 || got.Denied != 295 {
			r.Errorf("%d allowed and %d denied, want 5 and 295", got.Allowed, got.Denied)
		}
	})
}

func ululeMiddleware(t testing.TB, node *stint.Node, name string, n int) allow {
	// was limiter.Rate{Limit: n, Period: time.Minute}
	limit := stint.PerMinute(int64(n)).WithAlgorithm(stint.SlidingLog).WithName(name)
	limited, err := httplimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: clientIP}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.XRateLimit}, Reset: httplimit.ResetUnix},
	})
	must(t, err)
	return through(limited)
}

func ululeFixed(t testing.TB, node *stint.Node, name string, n int) allow {
	limit := stint.PerMinute(int64(n)).WithAlgorithm(stint.FixedWindow).WithName(name)
	limited, err := httplimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: clientIP}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.XRateLimit}, Reset: httplimit.ResetUnix},
	})
	must(t, err)
	return through(limited)
}

func tollboothMiddleware(t testing.TB, node *stint.Node, name string, n int) allow {
	perSecond := float64(n) / 60
	// was tollbooth.NewLimiter(perSecond, nil)
	limit := xrate.Limit(rate.Limit(perSecond), max(1, int(perSecond))).WithName(name)
	path := httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return r.URL.Path, true })
	limited, err := httplimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: httplimit.Join(clientIP, path)}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.Draft06}},
	})
	must(t, err)
	return through(limited)
}

func sethvargoStore(t testing.TB, node *stint.Node, name string, n int) allow {
	// was memorystore.New(&memorystore.Config{Tokens: n, Interval: time.Minute})
	store, err := stores.NewSethvargo(node, stores.SethvargoConfig{Name: name, Tokens: uint64(n), Interval: time.Minute})
	must(t, err)
	return takeFrom(t, store)
}

func sethvargoFixed(t testing.TB, node *stint.Node, name string, n int) allow {
	store, err := stores.NewSethvargo(node, stores.SethvargoConfig{Name: name, Tokens: uint64(n), Interval: time.Minute, FixedWindow: true})
	must(t, err)
	return takeFrom(t, store)
}

func redisRateLimiter(t testing.TB, node *stint.Node, name string, n int) allow {
	limiter := node.Limiter(stint.PerMinute(int64(n)).WithName(name))
	allow := func(ctx context.Context, key string) (bool, error) {
		d, err := limiter.Take(ctx, key, 1) // was limiter.Allow(ctx, key, redis_rate.PerMinute(n))
		return d.OK, err                    // was res.Allowed > 0
	}
	return func(key string) bool {
		ok, err := allow(t.Context(), key)
		must(t, err)
		return ok
	}
}
