// Package echo adds rate limiting to an Echo router with echo.WrapMiddleware.
package echo

import (
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Router serves /items/:id, limited to ten requests per minute for each client.
func Router(taker stint.Taker) (http.Handler, error) {
	limit, err := httplimit.New(taker, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerMinute(10).WithName("items")},
	}})
	if err != nil {
		return nil, err
	}
	e := echo.New()
	e.Use(echo.WrapMiddleware(limit))
	e.GET("/items/:id", func(c *echo.Context) error { return c.String(http.StatusOK, "item "+c.Param("id")+"\n") })
	return e, nil
}
