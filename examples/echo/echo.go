// Package echo adds rate limiting to an Echo router with package echolimit.
package echo

import (
	"net"
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/httplimit"
)

// Router serves /items/:id and /login behind proxies in 10.0.0.0/8. Each client may average ten requests
// per minute to each route. It may fail five logins, and then one every 12 minutes. valid checks a password.
//
// The login shows how to count by status. For real passwords, use package authlimit; see docs/logins.md.
func Router(taker stint.Taker, valid func(user, password string) bool) (http.Handler, error) {
	requests, err := echolimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerMinute(10).WithName("requests"),
		Key:   httplimit.Join(echolimit.ClientIP(), echolimit.Route()),
	}}})
	if err != nil {
		return nil, err
	}
	logins, err := echolimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{{
		Limit:   stint.PerHour(5).WithName("logins"),
		Key:     echolimit.ClientIP(),
		Outcome: httplimit.CountStatus(http.StatusUnauthorized),
	}}})
	if err != nil {
		return nil, err
	}

	e := echo.New()
	proxies := &net.IPNet{IP: net.IPv4(10, 0, 0, 0), Mask: net.CIDRMask(8, 32)}
	e.IPExtractor = echo.ExtractIPFromXFFHeader(
		echo.TrustIPRange(proxies), echo.TrustLoopback(false), echo.TrustLinkLocal(false), echo.TrustPrivateNet(false))
	e.Use(requests)
	e.GET("/items/:id", func(c *echo.Context) error { return c.String(http.StatusOK, "item "+c.Param("id")+"\n") })
	e.POST("/login", func(c *echo.Context) error {
		if !valid(c.FormValue("user"), c.FormValue("password")) {
			return echo.ErrUnauthorized
		}
		return c.NoContent(http.StatusNoContent)
	}, logins)
	return e, nil
}
