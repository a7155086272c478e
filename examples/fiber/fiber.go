// Package fiber adds rate limiting to a Fiber app with package fiberlimit.
package fiber

import (
	"net/http"

	"github.com/gofiber/fiber/v3"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/httplimit"
)

// App serves /items/:id and /login behind proxies in 10.0.0.0/8. Each client may average ten requests
// per minute to each route. It may fail five logins, and then one every 12 minutes. valid checks a password.
//
// The login shows how to count by status. For real passwords, use package authlimit; see docs/logins.md.
func App(taker stint.Taker, valid func(user, password string) bool) (*fiber.App, error) {
	requests, err := fiberlimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerMinute(10).WithName("requests"),
		Key:   httplimit.Join(fiberlimit.ClientIP(), fiberlimit.Route()),
	}}})
	if err != nil {
		return nil, err
	}
	logins, err := fiberlimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{
		Limit:   stint.PerHour(5).WithName("logins"),
		Key:     fiberlimit.ClientIP(),
		Outcome: httplimit.CountStatus(http.StatusUnauthorized),
	}}})
	if err != nil {
		return nil, err
	}

	app := fiber.New(fiber.Config{
		TrustProxy:         true,
		TrustProxyConfig:   fiber.TrustProxyConfig{Proxies: []string{"10.0.0.0/8"}},
		ProxyHeader:        fiber.HeaderXForwardedFor,
		EnableIPValidation: true, // finds the last address in the header that is not a proxy's
	})
	app.Use(requests)
	app.Get("/items/:id", func(c fiber.Ctx) error { return c.SendString("item " + c.Params("id") + "\n") })
	app.Post("/login", logins, func(c fiber.Ctx) error {
		if !valid(c.FormValue("user"), c.FormValue("password")) {
			return fiber.ErrUnauthorized
		}
		return c.SendStatus(http.StatusNoContent)
	})
	return app, nil
}
