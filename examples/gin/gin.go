// Package gin adds rate limiting to a Gin router.
package gin

import (
	"net/http"

	"github.com/gin-gonic/gin"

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
	r := gin.New()
	r.Use(wrap(limit))
	r.GET("/items/:id", func(c *gin.Context) { c.String(http.StatusOK, "item %s\n", c.Param("id")) })
	return r, nil
}

// wrap adapts net/http middleware to Gin.
func wrap(middleware func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		passed := false
		middleware(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			passed = true
			c.Request = r // its context may carry the verdict
			c.Next()
		})).ServeHTTP(c.Writer, c.Request)
		if !passed {
			c.Abort()
		}
	}
}
