// Package chi adds rate limiting to a chi router, which accepts net/http middleware directly.
package chi

import (
	"fmt"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Router serves /items/{id}, limited to ten requests per minute for each client and route.
func Router(taker stint.Taker) (http.Handler, error) {
	limit, err := httplimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerMinute(10).WithName("items"),
		Key:   httplimit.Join(httplimit.Key{}, httplimit.KeyFunc(false, route)), // the zero Key is the address
	}}})
	if err != nil {
		return nil, err
	}
	r := chi.NewRouter()
	r.With(limit).Get("/items/{id}", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "item", chi.URLParam(r, "id"))
	})
	return r, nil
}

// route returns the pattern that chi matched.
func route(r *http.Request) (string, bool) {
	pattern := chi.RouteContext(r.Context()).RoutePattern()
	return pattern, pattern != ""
}
