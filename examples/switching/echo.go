package switching

import (
	"github.com/labstack/echo/v5"
	"github.com/labstack/echo/v5/middleware"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/stores"
)

// Echo keeps Echo's own limiter, and replaces its store. Headers stay the same, and denials still reach Echo's error
// handler. For Echo v4, call [stores.NewEcho4] with the same arguments.
func Echo(node *stint.Node, name string, perSecond float64, burst int) *echo.Echo {
	e := echo.New()
	// was middleware.NewRateLimiterMemoryStoreWithConfig(…)
	store := stores.NewEcho5[*echo.Context](node, stores.EchoConfig{Name: name, Rate: perSecond, Burst: burst})
	e.Use(middleware.RateLimiter(store))
	return e
}
