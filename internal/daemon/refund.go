package daemon

import (
	"net/http"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/saturate"
)

// giveBack gives events back that were taken and not used.
func (d *Daemon) giveBack(w http.ResponseWriter, r *http.Request) {
	var req api.Take
	targets, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	n, err := d.node.Return(r.Context(), targets[0].Key, targets[0].Counting(d.node), req.Events())
	if err != nil {
		d.failed(w, "return", err)
		return
	}
	reply(w, http.StatusOK, api.RefundResponse{Returned: n})
}

// reset gives back all that a key has used.
func (d *Daemon) reset(w http.ResponseWriter, r *http.Request) {
	var req api.Target
	targets, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	var total int64
	for _, t := range targets {
		n, err := d.node.Reset(r.Context(), t.Key, t.Counting(d.node))
		if err != nil {
			d.failed(w, "reset", err)
			return
		}
		total = saturate.Add(total, n)
	}
	d.audit(r, "reset", targets, "returned", total)
	reply(w, http.StatusOK, api.RefundResponse{Returned: total})
}
