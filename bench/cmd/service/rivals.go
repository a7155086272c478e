package main

import (
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"github.com/go-chi/httprate"
	"github.com/go-redis/redis_rate/v10"

	"github.com/stint-go/stint"
)

// loginLimit is the main limit of authlimit.NewPasswords, and the only one that the other limiters put on guesses.
var loginLimit = stint.PerHour(5)

// addressOf returns the client's address behind one trusted proxy. Unlike httplimit, it does not
// validate the forwarded address.
func addressOf(r *http.Request) string {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	if !proxies.Contains(peer.Addr()) {
		return peer.Addr().String()
	}
	hops := r.Header.Get("X-Forwarded-For")
	return httprate.CanonicalizeIP(strings.TrimSpace(hops[strings.LastIndexByte(hops, ',')+1:]))
}

func userOf(r *http.Request) string { return customerOf(r).id }

func isExport(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Path == "/api/exports"
}

func quotaOf(r *http.Request) int64 {
	if rate, ok := planOf(r); ok {
		return rate.Events
	}
	return freeLimit.Events
}

func loginKeyOf(r *http.Request, c credentials) string {
	return addressOf(r) + " " + strings.ToLower(c.Email)
}

// authenticate passes on the requests that have a customer's API key. It does not limit wrong keys.
func authenticate(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c, found := customerWithKey(r.Header.Get("X-Api-Key"))
		if !found {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next(w, r.WithContext(withCustomer(r.Context(), c)))
	}
}

// httprateService returns one replica of the guide's service on httprate. It shares no counts. A login
// counts only once it has failed, and a successful one clears nothing, because httprate has no reset.
func httprateService() http.Handler {
	limit := func(l stint.Limit, key func(*http.Request) string, next http.HandlerFunc) http.HandlerFunc {
		return httprate.LimitBy(int(l.Events), l.Per, func(r *http.Request) (string, error) { return key(r), nil })(next).ServeHTTP
	}
	quota := withPlan(limit(stint.PerDay(freeLimit.Events), userOf, application))
	exports := limit(exportLimit, userOf, quota)
	user := limit(userLimit, userOf, func(w http.ResponseWriter, r *http.Request) {
		if isExport(r) {
			exports(w, r)
			return
		}
		quota(w, r)
	})
	failures := httprate.NewRateLimiter(int(loginLimit.Events), loginLimit.Per)
	login := func(w http.ResponseWriter, r *http.Request, c credentials) {
		key := loginKeyOf(r, c)
		switch _, used, err := failures.Status(key); {
		case err != nil, math.Round(used) >= float64(loginLimit.Events):
			w.WriteHeader(http.StatusTooManyRequests)
		case c.right():
			w.WriteHeader(http.StatusOK)
		default:
			failures.OnLimit(w, r, key)
			w.WriteHeader(http.StatusUnauthorized)
		}
	}
	return limit(clientLimit, addressOf, routes(authenticate(user), login).ServeHTTP)
}

// withPlan gives httprate's quota the rate of the caller's plan.
func withPlan(quota http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if events := quotaOf(r); events != freeLimit.Events {
			r = r.WithContext(httprate.WithRequestLimit(r.Context(), int(events)))
		}
		quota(w, r)
	}
}

// redisService returns one replica of the guide's service on redis_rate, with one call per rule.
// Every login counts, and a successful one resets its key.
func redisService(limiter *redis_rate.Limiter) http.Handler {
	allow := func(w http.ResponseWriter, r *http.Request, key string, l stint.Limit) bool {
		res, err := limiter.Allow(r.Context(), key, redis_rate.Limit{Rate: int(l.Events), Burst: int(l.Events), Period: l.Per})
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return false
		}
		w.Header().Set("RateLimit-Remaining", strconv.Itoa(res.Remaining))
		if res.Allowed == 0 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		return res.Allowed > 0
	}
	api := func(w http.ResponseWriter, r *http.Request) {
		allowed := allow(w, r, "user:"+userOf(r), userLimit) &&
			(!isExport(r) || allow(w, r, "exports:"+userOf(r), exportLimit)) &&
			allow(w, r, "quota:"+userOf(r), stint.PerDay(quotaOf(r)))
		if allowed {
			application(w, r)
		}
	}
	login := func(w http.ResponseWriter, r *http.Request, c credentials) {
		switch key := "login:" + loginKeyOf(r, c); {
		case !allow(w, r, key, loginLimit): // it has responded
		case !c.right():
			w.WriteHeader(http.StatusUnauthorized)
		case limiter.Reset(r.Context(), key) != nil:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusOK)
		}
	}
	mux := routes(authenticate(api), login)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if allow(w, r, "client:"+addressOf(r), clientLimit) {
			mux.ServeHTTP(w, r)
		}
	})
}
