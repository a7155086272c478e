package switching

import (
	"net/http"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Ulule replaces the middleware of github.com/ulule/limiter.
//
// If clients wait for X-RateLimit-Reset when no requests remain, use [stint.FixedWindow] in place of the log, under which
// such clients get fewer requests than under ulule. Fixed windows follow the clock, so a new key can get twice the limit in
// its first period. Keep the log for logins and cooldowns.
//
//   - If the period comes from your configuration, write stint.Limit{Events: rate.Limit, Per: rate.Period} in place of
//     stint.PerMinute.
//   - The body of a 429 changes from the text "Limit exceeded" to JSON problem details. To keep the text, or your own
//     handler's response, set [httplimit.Options.Denied].
//   - Under Gin, pass the same options to ginlimit.New.
//
// Outside middleware, call the methods of node.Limiter(limit):
//
//   - Get and Increment become Take, with an amount of 1 or your count. ulule's Reached is !OK in Stint's decision.
//   - Unlike ulule, Stint does not count a denied call. To count work that is already done, even above the limit, call
//     Charge.
//   - Peek and Reset keep their names. Peek(key).OK is ulule's Remaining > 0.
func Ulule(node *stint.Node, name string, n int, clientIP httplimit.Key) (func(http.Handler) http.Handler, error) {
	// was limiter.Rate{Limit: n, Period: time.Minute}
	limit := stint.PerMinute(int64(n)).WithAlgorithm(stint.SlidingLog).WithName(name)
	limited, err := httplimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: clientIP}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.XRateLimit}, Reset: httplimit.ResetUnix},
	})
	return limited, err
}
