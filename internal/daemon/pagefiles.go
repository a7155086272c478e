package daemon

import (
	"cmp"
	"embed"
	"encoding/json"
	"net/http"
	"path"
)

// The status page is plain JavaScript that calls the daemon's HTTP API. Package statuspage exports it.
//
//go:embed assets
var assets embed.FS

// Trusted Types make the browser reject any attempt to parse a string, such as a key, as HTML.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// Package mime depends on the host's settings, and browsers reject a module with the wrong type.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
	".json": "application/json",
}

// A pageConfig serves the files of the status page, which loads it as config.json.
type pageConfig struct {
	API       string `json:"api"`         // URL of /v1/, relative to the page
	ReadOnly  bool   `json:"read_only"`   // the viewer may change no key
	CanLookUp bool   `json:"can_look_up"` // the viewer may call /v1/lookup and /v1/bans
}

// ServeHTTP serves the file named by the last element of the path, so it works under any prefix.
func (p pageConfig) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, name := path.Split(r.URL.Path)
	name = cmp.Or(name, "index.html")
	content, err := p.file(name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Content-Type", contentTypes[path.Ext(name)])
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	w.Write(content) // fails only if the client has gone
}

func (p pageConfig) file(name string) ([]byte, error) {
	if name == "config.json" {
		return json.Marshal(p)
	}
	return assets.ReadFile("assets/" + name)
}
