package switching

import (
	"net/http"

	"github.com/gofiber/fiber/v3"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/httplimit"
)

// Fiber returns the handler to mount in place of Fiber's limiter. The advice on clients that wait for the reset under
// [Ulule] applies here too.
//
// If you have no LimitReached, omit Denied. The body of a 429 then changes to JSON problem details. clientIP replaces
// c.IP(). Pass another KeyGenerator to [fiberlimit.Key], and Next to [fiberlimit.Skip].
func Fiber(node *stint.Node, name string, n int, clientIP httplimit.Key, limitReached fiber.Handler) (fiber.Handler, error) {
	// was limiter.New(limiter.Config{Max: n, Expiration: time.Minute, LimitReached: limitReached})
	limit := stint.PerMinute(int64(n)).WithAlgorithm(stint.SlidingLog).WithName(name)
	limited, err := fiberlimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: clientIP}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.XRateLimit}, Reset: httplimit.ResetDelta},
		Denied: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			c := fiberlimit.Context(r)
			if err := limitReached(c); err != nil {
				_ = c.App().ErrorHandler(c, err)
			}
		}),
	})
	return limited, err
}
