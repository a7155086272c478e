package daemon

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/rules"
)

func (d *Daemon) ban(w http.ResponseWriter, r *http.Request) {
	var req api.BanRequest
	targets, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	if !keepsSecrets(w, req.Limit, targets) {
		return
	}
	body := api.OKResponse{OK: true, Warning: targets[0].Unmatched}
	if targets[0].DryRun {
		body.Warning = "the limit is a dry run: the ban denies nothing until dry_run is removed"
	}
	d.changeBans(w, r, "ban", targets, body, func(key string, l stint.Limit) error {
		return d.node.Ban(r.Context(), key, l, req.For.Duration())
	}, "for", req.For.Duration().String())
}

func (d *Daemon) unban(w http.ResponseWriter, r *http.Request) {
	var req api.Target
	targets, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	// A ban set under other rules, or by a Go program, can be on the key exactly as given.
	if t := targets[0]; t.Key != *req.Key && (d.node.Banned(*req.Key, t.Base) || d.node.Banned(*req.Key, t.Limit)) {
		t.Key = *req.Key
		targets = append(targets, t)
	}
	d.changeBans(w, r, "unban", targets, api.OKResponse{OK: true}, func(key string, l stint.Limit) error {
		return d.node.Unban(r.Context(), key, l)
	})
}

// changeBans calls change for each target and responds. It covers the base limit, whose ban
// outlasts changes to overrides, and the override, which is all that a strict store checks.
func (d *Daemon) changeBans(w http.ResponseWriter, r *http.Request, op string, targets []rules.Target, body api.OKResponse,
	change func(string, stint.Limit) error, details ...any,
) {
	var results []error
	for _, t := range targets {
		for _, l := range slices.Compact([]stint.Limit{t.Base, t.Limit}) {
			if _, overridden := d.node.Override(t.Key, l); overridden || l.Algorithm != stint.Unmetered && l.Events > 0 {
				results = append(results, change(t.Key, l))
			}
		}
	}
	switch err := errors.Join(results...); {
	case len(results) == 0:
		l := targets[0].Limit
		fail(w, http.StatusBadRequest, "limit %q is %s and does not track keys: use a limit with a rate", l.Name, l)
	case err != nil:
		d.failed(w, op, err)
	default:
		d.audit(r, op, targets, details...)
		reply(w, http.StatusOK, body)
	}
}

// bans lists the first n active bans, by default all. With hide_keys, secret keys appear as digests.
func (d *Daemon) bans(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	n, ok := readSize(w, query, math.MaxInt)
	if !ok {
		return
	}
	hide, err := strconv.ParseBool(cmp.Or(strings.ToLower(query.Get("hide_keys")), "false"))
	if err != nil {
		fail(w, http.StatusBadRequest, "hide_keys is %q: use true or false", query.Get("hide_keys"))
		return
	}
	bans := d.node.Bans()
	all := []api.Ban{}
	for _, b := range bans[:min(n, len(bans))] {
		all = append(all, api.Ban{Limit: b.Limit, Key: d.listedKey(b.Key, b.Limit, hide), For: api.Seconds(b.For)})
	}
	reply(w, http.StatusOK, api.BansResponse{Bans: all})
}
