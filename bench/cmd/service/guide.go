package main

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// The kinds of limit in docs/go-service.md, at rates that a test can reach.
var (
	proxies     = netip.MustParsePrefix("10.0.0.0/8")
	clientLimit = stint.PerMinute(600).WithName("client")
	userLimit   = stint.PerMinute(100).WithName("user")
	freeLimit   = stint.Limit{Name: "quota", Events: 1_000, Calendar: stint.CalendarDay}
	loginLimit  = stint.Limit{Name: "login", Events: 5, Per: time.Hour, Mode: stint.Owner}
	planLimits  = map[string]stint.Limit{"free": freeLimit, "pro": stint.PerDay(100_000)}
)

// clusterKeys encrypt gossip, as the guide's key file does. The nodes listen only on loopback.
var clusterKeys = [][]byte{[]byte("a benchmark's key, not a secret.")}

// The context keys under which authentication stores the user's ID and plan.
type (
	userKey struct{}
	planKey struct{}
)

func planOf(r *http.Request) (stint.Limit, bool) {
	name, _ := r.Context().Value(planKey{}).(string)
	rate, ok := planLimits[name]
	return rate, ok
}

func isLogin(r *http.Request) bool { return r.Method == http.MethodPost && r.URL.Path == "/login" }

// application is the handler behind every limiter.
var application = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(statusFor(r)) })

func statusFor(r *http.Request) int {
	if !isLogin(r) {
		return http.StatusOK
	}
	var form struct{ Password string }
	if err := json.NewDecoder(r.Body).Decode(&form); err != nil {
		return http.StatusBadRequest
	}
	if form.Password != "right" {
		return http.StatusUnauthorized
	}
	return http.StatusOK
}

// guideService returns the application behind the guide's rules.
func guideService(node *stint.Node, loginRule bool) (http.Handler, error) {
	clientIP, err := httplimit.Address(httplimit.AddressOptions{Trusted: []netip.Prefix{proxies}})
	if err != nil {
		return nil, err
	}
	user := httplimit.Value(userKey{}).Or(clientIP)
	rules := []httplimit.Rule{
		{Limit: clientLimit, Key: clientIP},
		{Limit: userLimit, Key: user},
		{Limit: freeLimit, Key: user, Rate: planOf},
	}
	if loginRule {
		rules = append(rules, httplimit.Rule{
			Limit:   loginLimit,
			Routes:  []string{"POST /login"},
			Key:     httplimit.Join(clientIP, httplimit.JSONField("email").Folded()),
			Outcome: httplimit.CountStatus(401, 403).ResetOn(200),
		})
	}
	return limited(node, rules...)
}

func limited(node *stint.Node, rules ...httplimit.Rule) (http.Handler, error) {
	limit, err := httplimit.New(node, httplimit.Options{Rules: rules})
	if err != nil {
		return nil, err
	}
	return limit(application), nil
}
