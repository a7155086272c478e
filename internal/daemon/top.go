package daemon

import (
	"net/http"

	"github.com/stint-go/stint/internal/api"
)

// topDefault is the default number of keys to list.
const topDefault = 10

// top lists the most denied keys.
func (d *Daemon) top(w http.ResponseWriter, r *http.Request) {
	query, ok := readQuery(w, r, "n")
	if !ok {
		return
	}
	n, ok := readSize(w, query, topDefault)
	if !ok {
		return
	}
	top, within := []api.DeniedKey{}, 0.0
	for _, k := range d.node.TopDenied(n) {
		top = append(top, api.DeniedKey{Limit: k.Limit, Key: k.Key, Events: k.Events, Error: k.Error})
		within = k.Within.Seconds()
	}
	reply(w, http.StatusOK, api.TopResponse{Top: top, Within: within})
}
