package daemon

import (
	"net/http"
	"path"
)

// statusPage is the page at /ui/. Its files hold no data, so they need no token.
var statusPage = pageConfig{API: "../v1/"}

// EmbeddedPage returns the status page together with the part of the API that it calls, for
// another server to mount under any prefix. Tokens do not apply: isAdmin replaces them.
func (d *Daemon) EmbeddedPage(isAdmin func(*http.Request) bool) http.Handler {
	d.embedded = true
	calls := map[string]struct {
		method    string
		adminOnly bool
		serve     http.HandlerFunc
	}{
		"stats":    {"GET", false, d.stats},
		"problems": {"GET", false, d.problems},
		"top":      {"GET", false, d.top},
		"peek":     {"GET", true, d.peek},
		"reset":    {"POST", true, d.reset},
		"ban":      {"POST", true, d.ban},
		"unban":    {"POST", true, d.unban},
		"override": {"POST", true, d.override},
	}
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		dir, name := path.Split(r.URL.Path)
		call, ok := calls[name]
		admin := isAdmin(r)
		if !ok || path.Base(dir) != "v1" {
			call.method, call.adminOnly, call.serve = "GET", false, pageConfig{API: "v1/", ReadOnly: !admin}.ServeHTTP
		}
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case r.Method != call.method && (r.Method != "HEAD" || call.method != "GET"):
			w.Header().Set("Allow", call.method)
			fail(w, http.StatusMethodNotAllowed, "%s requires %s, got %s", r.URL.Path, call.method, r.Method)
		case call.adminOnly && !admin:
			fail(w, http.StatusForbidden, "only an admin can look up or change a key")
		default:
			call.serve(w, r)
		}
	}))
}
