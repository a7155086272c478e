package switching

import (
	"net/http"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/xrate"
)

// XRate replaces one limiter of golang.org/x/time/rate. The result has Allow, Wait, WaitN, Reserve and ReserveN, with one
// budget per name across the cluster. For the other methods, see [XRateForEachKey].
func XRate(node *stint.Node, name string, perSecond rate.Limit, burst int) *xrate.Limiter {
	limiter := xrate.NewLimiter(node, name, perSecond, burst) // was rate.NewLimiter(perSecond, burst)
	return limiter
}

// XRateMiddleware replaces a middleware that keeps a map of limiters, one for each visitor's address. It finds the client
// behind your proxies, and sends Retry-After and the rate limit headers.
func XRateMiddleware(node *stint.Node, name string, perSecond rate.Limit, burst int) (func(http.Handler) http.Handler, error) {
	limit := xrate.Limit(perSecond, burst).WithName(name)
	limited, err := httplimit.New(node, httplimit.PerClient(limit, "10.0.0.0/8")) // your load balancer's networks
	return limited, err
}

// XRateForEachKey replaces such a map and its cleanup outside HTTP.
//
// For the methods that package xrate lacks, use visitors. If you have a single limiter instead of a map, create visitors in
// the same way, and pass the limit's name as the key, because that is the key that [xrate.NewLimiter] uses.
//
//   - AllowN(time.Now(), count) becomes visitors.AllowN(key, int64(count)).OK.
//   - Tokens becomes visitors.Peek(key).Remaining, which is rounded down and never negative.
//   - If SetLimit or SetBurst changes a setting for all keys, call node.SetLimit on every replica, with a new limit of the
//     same name and mode.
//   - For one key, or for a rate that changes often, call visitors.SetOverride(ctx, key, xrate.Limit(perSecond, burst),
//     time.Time{}). One call changes the key's rate on every replica. Do not repeat it before each request, because a
//     bucket forgets usage at each move to a smaller rate.
func XRateForEachKey(node *stint.Node, name string, perSecond rate.Limit, burst int) func(key string) bool {
	visitors := node.Limiter(xrate.Limit(perSecond, burst).WithName(name))
	allow := func(key string) bool {
		return xrate.ForKey(visitors, key).Allow()
	}
	return allow
}
