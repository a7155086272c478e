package daemon

import (
	"net/http"

	"github.com/stint-go/stint/internal/api"
)

// giveBack gives events back that were taken and not used.
func (d *Daemon) giveBack(w http.ResponseWriter, r *http.Request) {
	var req api.Take
	limit, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	n, err := d.node.Return(r.Context(), *req.Key, limit, req.Events())
	if err != nil {
		d.failed(w, "return", err)
		return
	}
	reply(w, http.StatusOK, api.RefundResponse{Returned: n})
}

// reset gives back all that a key has used.
func (d *Daemon) reset(w http.ResponseWriter, r *http.Request) {
	var req api.Target
	limit, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	n, err := d.node.Reset(r.Context(), *req.Key, limit)
	if err != nil {
		d.failed(w, "reset", err)
		return
	}
	reply(w, http.StatusOK, api.RefundResponse{Returned: n})
}
