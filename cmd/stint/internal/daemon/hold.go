package daemon

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/stint-go/stint/internal/api"
)

func (d *Daemon) hold(w http.ResponseWriter, r *http.Request) {
	var req api.HoldRequest
	limit, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	h, err := d.node.Hold(r.Context(), *req.Key, limit, req.Events(), req.TTL.Duration())
	if err != nil {
		d.failed(w, "hold", err)
		return
	}
	body := api.HoldResponse{Decision: api.NewDecision(&h.Decision)}
	if h.OK {
		body.Hold = h.ID().String()
	}
	answer(w, &h.Decision, body)
}

func (d *Daemon) settle(w http.ResponseWriter, r *http.Request) {
	var req api.SettleRequest
	if status, err := decode(w, r, &req); err != nil {
		fail(w, status, "%v", err)
		return
	}
	id, err := req.HoldID()
	switch {
	case err != nil:
	case req.N == nil:
		err = errors.New("n is missing: set it to the number of events used, which may be 0")
	case *req.N < 0:
		err = fmt.Errorf("n is %d: must not be negative", *req.N)
	}
	if err != nil {
		fail(w, http.StatusBadRequest, "%v", err)
		return
	}
	d.end(w, d.node.Settle(r.Context(), id, *req.N))
}

func (d *Daemon) release(w http.ResponseWriter, r *http.Request) {
	var req api.ReleaseRequest
	if status, err := decode(w, r, &req); err != nil {
		fail(w, status, "%v", err)
		return
	}
	id, err := req.HoldID()
	if err != nil {
		fail(w, http.StatusBadRequest, "%v", err)
		return
	}
	d.end(w, d.node.Release(r.Context(), id))
}

// end answers for a hold that has ended, or could not.
func (d *Daemon) end(w http.ResponseWriter, err error) {
	if err != nil {
		d.failed(w, "settle", err)
		return
	}
	reply(w, http.StatusOK, api.OKResponse{OK: true})
}
