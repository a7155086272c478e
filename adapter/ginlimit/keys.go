package ginlimit

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/stint-go/stint/httplimit"
)

// ClientIP returns a key for the client address that Gin finds, counting IPv6 clients by their /64.
// The default key is the connection's address, whatever Gin trusts.
//
// Gin trusts every proxy until [gin.Engine.SetTrustedProxies] is called. Until then, any client can
// choose its key, and so get a new budget, by sending X-Forwarded-For.
func ClientIP() httplimit.Key {
	return httplimit.IP(func(r *http.Request) string {
		if c := Context(r); c != nil {
			return c.ClientIP()
		}
		return ""
	})
}

// Route returns a key for the route's path pattern, such as /items/:id. It omits the method.
// Requests that match no route share the empty key.
func Route() httplimit.Key { return httplimit.Pattern(nil) }

// Value returns a key for the value that earlier middleware stored with [gin.Context.Set], such as
// the authenticated user. It formats the value as [httplimit.Value] does.
func Value(key any) httplimit.Key {
	return httplimit.ValueFunc(func(r *http.Request) any {
		c := Context(r)
		if c == nil {
			return nil
		}
		value, _ := c.Get(key)
		return value
	})
}

// Key returns a key for the result of f, which is empty if the request has none. Logs show the
// result, so add [httplimit.Key.Hashed] for a credential.
func Key(f func(c *gin.Context) string) httplimit.Key {
	return httplimit.KeyFunc(false, func(r *http.Request) (string, bool) {
		c := Context(r)
		if c == nil {
			return "", false
		}
		key := f(c)
		return key, key != ""
	})
}

// Skip adapts f for [httplimit.Options.Skip].
func Skip(f func(c *gin.Context) bool) func(*http.Request) bool {
	return func(r *http.Request) bool {
		c := Context(r)
		return c != nil && f(c)
	}
}
