// Package recipes holds the code of the guide, docs/logins.md, docs/proxies.md and docs/reference/how-to.md
// that the guide's service does not use.
package recipes

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// LimitRoutes limits each user on each route of mux, and adds a readiness probe that is not limited.
func LimitRoutes(node *stint.Node, mux *http.ServeMux, user httplimit.Key) http.Handler {
	perRoute := httplimit.Rule{
		Limit: stint.PerMinute(20).WithName("route"),
		Key:   httplimit.Join(user, httplimit.Pattern(mux)),
	}
	parallel := httplimit.Rule{Limit: stint.Concurrent(2).WithName("parallel").WithMode(stint.Owner), Key: user, Routes: []string{"/search"}}

	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Millisecond)
		defer cancel()
		if err := node.Ready(ctx); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})

	options := httplimit.Options{
		Rules: []httplimit.Rule{perRoute, parallel},
		Skip:  func(r *http.Request) bool { return r.URL.Path == "/readyz" },
	}
	options.Rules = append(options.Rules, httplimit.Rule{Limit: stint.PerSecond(10).WithName("burst"), Key: user, DryRun: true})
	options.Observe = func(r *http.Request, v *httplimit.Verdict) {
		if v.WouldRefuse() != nil {
			slog.InfoContext(r.Context(), "would be denied", "verdict", v)
		}
	}
	return httplimit.Must(node, options)(mux)
}

// LimitUploads returns a handler that passes each body to store, within a daily quota of bytes for each user.
func LimitUploads(node *stint.Node, user httplimit.Key, store func(io.Reader) (int64, error)) http.Handler {
	const maxUpload = 10_000_000
	quota := httplimit.Rule{
		Limit: stint.PerDay(1_000_000_000).WithName("upload-bytes").WithMode(stint.Owner),
		Key:   user,
		Cost: func(r *http.Request) int64 {
			if r.ContentLength < 0 || r.ContentLength > maxUpload {
				return maxUpload
			}
			return max(r.ContentLength, 1)
		},
		Outcome: httplimit.ReportedCost(),
	}
	upload := func(w http.ResponseWriter, r *http.Request) {
		n, err := store(http.MaxBytesReader(w, r.Body, maxUpload)) // n is the number of bytes read
		httplimit.SetCost(r.Context(), n)
		if err != nil {
			http.Error(w, "upload failed", http.StatusBadRequest)
		}
	}
	return httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{quota}})(http.HandlerFunc(upload))
}

// LimitFormLogin limits the failures of a login handler that responds to a wrong password with 401.
func LimitFormLogin(node *stint.Node, clientIP httplimit.Key, login http.Handler) http.Handler {
	email := httplimit.KeyFunc(true, func(r *http.Request) (string, bool) {
		value := r.PostFormValue("email")
		return value, value != ""
	})
	limited := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{
		Limit:   stint.PerHour(5).WithName("login").WithMode(stint.Owner),
		Routes:  []string{"POST /login"},
		Key:     httplimit.Join(clientIP, email.Folded()),
		Outcome: httplimit.CountStatus(http.StatusUnauthorized).ResetOn(http.StatusOK),
	}}})
	return http.NewCrossOriginProtection().Handler(limited(login))
}

// ExemptOffice lets the clients in one network pass uncounted.
func ExemptOffice(options *httplimit.Options, proxies httplimit.AddressOptions) error {
	addressOf, err := httplimit.ClientAddress(proxies)
	if err != nil {
		return err
	}
	office := netip.MustParsePrefix("198.51.100.0/24")
	options.Skip = func(r *http.Request) bool { return office.Contains(addressOf(r)) }
	return nil
}

// DenyInPlainText gives denials the body that ulule's middleware sends.
func DenyInPlainText(options *httplimit.Options) {
	options.Denied = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Limit exceeded", http.StatusTooManyRequests)
	})
}
