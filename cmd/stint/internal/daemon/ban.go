package daemon

import (
	"net/http"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
)

func (d *Daemon) ban(w http.ResponseWriter, r *http.Request) {
	var req api.BanRequest
	limit, ok := d.read(w, r, &req)
	if !ok || !banning(w, req.Limit, limit) {
		return
	}
	if err := d.node.Ban(r.Context(), *req.Key, limit, req.For.Duration()); err != nil {
		d.failed(w, "ban", err)
		return
	}
	reply(w, http.StatusOK, api.OKResponse{OK: true})
}

func (d *Daemon) unban(w http.ResponseWriter, r *http.Request) {
	var req api.Target
	limit, ok := d.read(w, r, &req)
	if !ok || !banning(w, req.Limit, limit) {
		return
	}
	if err := d.node.Unban(r.Context(), *req.Key, limit); err != nil {
		d.failed(w, "unban", err)
		return
	}
	reply(w, http.StatusOK, api.OKResponse{OK: true})
}

// banning says whether a limit has keys that can be banned. If not, it has answered.
func banning(w http.ResponseWriter, name string, l stint.Limit) bool {
	if l.Algorithm == stint.Unmetered || l.Events == 0 {
		fail(w, http.StatusBadRequest, "limit %q is %s and does not track keys: use a limit with a rate", name, l)
		return false
	}
	return true
}

func (d *Daemon) bans(w http.ResponseWriter, _ *http.Request) {
	all := []api.Ban{}
	for _, b := range d.node.Bans() {
		all = append(all, api.Ban{Limit: b.Limit, Key: b.Key, For: api.Seconds(b.For)})
	}
	reply(w, http.StatusOK, api.BansResponse{Bans: all})
}
