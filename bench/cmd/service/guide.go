package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/httplimit"
)

// The limits of examples/guide.
var (
	proxies     = netip.MustParsePrefix("10.0.0.0/8")
	clientLimit = stint.PerMinute(20_000).WithName("client")
	userLimit   = stint.PerMinute(10_000).WithName("user")
	exportLimit = stint.PerHour(12).WithName("exports")
	freeLimit   = stint.PerDay(1_000).WithName("quota").WithCalendar(stint.CalendarDay, "UTC")
	planLimits  = map[string]stint.Limit{"free": freeLimit, "pro": stint.PerDay(10_000_000).WithCalendar(stint.CalendarDay, "UTC")}
)

// clusterKeys encrypt gossip, as the guide's key file does. The nodes listen only on loopback.
var clusterKeys = [][]byte{[]byte("a benchmark's key, not a secret.")}

type customer struct{ id, plan string }

type customerKey struct{}

func customerOf(r *http.Request) customer {
	c, _ := r.Context().Value(customerKey{}).(customer)
	return c
}

func withCustomer(ctx context.Context, c customer) context.Context {
	return context.WithValue(ctx, customerKey{}, c)
}

// customerWithKey stands in for a database, whose time and memory would hide the limiter's.
func customerWithKey(apiKey string) (c customer, found bool) {
	c.id, c.plan, found = strings.Cut(apiKey, ":")
	return c, found
}

var byUser = httplimit.ValueFunc(func(r *http.Request) any { return customerOf(r).id })

func planOf(r *http.Request) (stint.Limit, bool) {
	rate, ok := planLimits[customerOf(r).plan]
	return rate, ok
}

type credentials struct{ Email, Password string }

func (c credentials) right() bool { return c.Password == "right" }

// application is the handler behind every limiter.
var application = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })

// routes returns what every implementation has inside its client rule.
func routes(api http.HandlerFunc, login func(http.ResponseWriter, *http.Request, credentials)) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/api/", api)
	mux.HandleFunc("POST /sessions", func(w http.ResponseWriter, r *http.Request) {
		var c credentials
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		login(w, r, c)
	})
	return mux
}

// guideService returns the application behind the middlewares and guards of examples/guide.
func guideService(node *stint.Node) (http.Handler, error) {
	trusted := httplimit.AddressOptions{Trusted: []netip.Prefix{proxies}}
	clientIP, clientErr := httplimit.Address(trusted)
	address, addressErr := httplimit.ClientAddress(trusted)
	keys, keysErr := authlimit.NewKeys(node, authlimit.Options{})
	passwords, passwordsErr := authlimit.NewPasswords(node, authlimit.Options{RememberFor: 30 * 24 * time.Hour})
	perUser, userErr := limited(node,
		httplimit.Rule{Limit: userLimit, Key: byUser},
		httplimit.Rule{Limit: exportLimit, Key: byUser, Routes: []string{"POST /api/exports"}},
		httplimit.Rule{Limit: freeLimit, Key: byUser, Rate: planOf},
	)
	if err := errors.Join(clientErr, addressErr, keysErr, passwordsErr, userErr); err != nil {
		return nil, err
	}
	api := func(w http.ResponseWriter, r *http.Request) {
		var c customer
		attempt := authlimit.Attempt{Address: address(r).String(), Secret: r.Header.Get("X-Api-Key")}
		err := keys.Check(r.Context(), attempt, func(context.Context) (found bool, _ error) {
			c, found = customerWithKey(attempt.Secret)
			return found, nil
		})
		if err != nil {
			w.WriteHeader(statusFor(err))
			return
		}
		perUser.ServeHTTP(w, r.WithContext(withCustomer(r.Context(), c)))
	}
	login := func(w http.ResponseWriter, r *http.Request, c credentials) {
		attempt := authlimit.Attempt{Address: address(r).String(), Name: c.Email, Secret: c.Password}
		err := passwords.Check(r.Context(), attempt, func(context.Context) (bool, error) { return c.right(), nil })
		w.WriteHeader(statusFor(err))
	}
	perClient := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: clientLimit, Key: clientIP}}})
	return perClient(routes(api, login)), nil
}

// statusFor returns the status for the result of a guard's check.
func statusFor(err error) int {
	switch _, denied := errors.AsType[*authlimit.DeniedError](err); {
	case err == nil:
		return http.StatusOK
	case denied:
		return http.StatusTooManyRequests
	case errors.Is(err, authlimit.ErrWrong):
		return http.StatusUnauthorized
	}
	return http.StatusServiceUnavailable
}

func limited(node *stint.Node, rules ...httplimit.Rule) (http.Handler, error) {
	limit, err := httplimit.New(node, httplimit.Options{Rules: rules})
	if err != nil {
		return nil, err
	}
	return limit(application), nil
}
