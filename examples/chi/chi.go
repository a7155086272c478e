// Package chi adds rate limiting to a chi router, which accepts net/http middleware directly.
package chi

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"

	"github.com/go-chi/chi/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Router serves /api/items/{id} and /api/orders/{id}, limited to an average of ten requests per minute
// for each client and route.
func Router(taker stint.Taker) (http.Handler, error) {
	clientIP, err := httplimit.Address(httplimit.AddressOptions{
		Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, // your load balancer's networks
	})
	if err != nil {
		return nil, err
	}
	limit, err := httplimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerMinute(10).WithName("requests"),
		Key:   httplimit.Join(clientIP, httplimit.KeyFunc(false, route)),
	}}})
	if err != nil {
		return nil, err
	}
	r := chi.NewRouter()
	r.Route("/api", func(api chi.Router) {
		api.Use(limit)
		api.Get("/items/{id}", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, "item", chi.URLParam(r, "id"))
		})
		api.Get("/orders/{id}", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, "order", chi.URLParam(r, "id"))
		})
	})
	return r, nil
}

// route returns the pattern that the request will match. RoutePattern would return /api/* here,
// because a subrouter's middleware runs before the subrouter has matched.
func route(r *http.Request) (string, bool) {
	root := chi.RouteContext(r.Context()).Routes
	pattern := root.Find(chi.NewRouteContext(), r.Method, cmp.Or(r.URL.RawPath, r.URL.Path))
	return pattern, pattern != ""
}
