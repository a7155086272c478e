package switching

import (
	"net/http"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/xrate"
)

// Tollbooth replaces the middleware of github.com/didip/tollbooth.
//
//   - The second argument of [xrate.Limit] is the burst. If you call SetBurst, pass its value there.
//   - tollbooth counts each path separately. If you call SetIgnoreURL(true), use clientIP alone.
//   - tollbooth v7 trusts X-Forwarded-For from anyone. clientIP reads it only from the proxies that you list.
//   - The RateLimit-* headers keep their names, but RateLimit-Reset is the seconds until the bucket is full or, if it is
//     empty, gets a token, whereas tollbooth always sends 1. There are no X-Rate-Limit-* headers.
func Tollbooth(node *stint.Node, name string, perSecond float64, clientIP httplimit.Key) (func(http.Handler) http.Handler, error) {
	// was tollbooth.NewLimiter(perSecond, nil)
	limit := xrate.Limit(rate.Limit(perSecond), max(1, int(perSecond))).WithName(name)
	path := httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return r.URL.Path, true })
	limited, err := httplimit.New(node, httplimit.Options{
		Rules:   []httplimit.Rule{{Limit: limit, Key: httplimit.Join(clientIP, path)}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.Draft06}},
	})
	return limited, err
}
