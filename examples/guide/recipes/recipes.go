// Package recipes holds the code of docs/proxies.md and docs/reference/how-to.md that the guide's service does not use.
package recipes

import (
	"context"
	"log/slog"
	"net/http"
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
