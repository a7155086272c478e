package daemon

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/stint-go/stint/internal/api"
)

// topDefault is how many keys are named if nobody says.
const topDefault = 10

// top names the keys that are refused most.
func (d *Daemon) top(w http.ResponseWriter, r *http.Request) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		fail(w, http.StatusBadRequest, "malformed query: %v", err)
		return
	}
	n := topDefault
	for name, values := range query {
		if name != "n" || len(values) != 1 {
			fail(w, http.StatusBadRequest, "unknown or repeated parameter %q: only n is accepted", name)
			return
		}
		if n, err = strconv.Atoi(values[0]); err != nil || n < 1 {
			fail(w, http.StatusBadRequest, "n is %q: use a positive integer", values[0])
			return
		}
	}
	top, within := []api.DeniedKey{}, 0.0
	for _, k := range d.node.TopDenied(n) {
		top = append(top, api.DeniedKey{Limit: k.Limit, Key: k.Key, Events: k.Events, Error: k.Error})
		within = k.Within.Seconds()
	}
	reply(w, http.StatusOK, api.TopResponse{Top: top, Within: within})
}
