package daemon

import (
	"net/http"
	"strconv"
	"time"

	"github.com/stint-go/stint/internal/api"
)

func (d *Daemon) take(w http.ResponseWriter, r *http.Request) {
	var req api.TakeRequest
	if status, err := decode(w, r, &req); err != nil {
		fail(w, status, "%v", err)
		return
	}
	if req.Takes != nil {
		d.takeAll(w, r, &req)
		return
	}
	if err := req.Validate(); err != nil {
		fail(w, http.StatusBadRequest, "%v", err)
		return
	}
	t, err := d.resolveTake(&req.Target)
	if err != nil {
		fail(w, http.StatusNotFound, "%v", err)
		return
	}
	if req.Waits() && !t.DryRun {
		d.takeInTurn(w, r, &req, &t)
		return
	}
	from := time.Now()
	dec, err := d.takeFrom(r.Context(), &t, req.Events())
	stamp(w, from)
	if err != nil {
		d.failed(w, "take", err)
		return
	}
	answer(w, &dec)
}

// stamp notes when the decision was made: after from, and before now. stint load orders takes
// by it; one that waited has none.
func stamp(w http.ResponseWriter, from time.Time) {
	b := strconv.AppendInt(make([]byte, 0, 40), from.UnixNano(), 10)
	b = append(b, ' ')
	b = strconv.AppendInt(b, from.Add(time.Since(from)).UnixNano(), 10)
	w.Header()[api.DecidedAt] = []string{string(b)}
}
