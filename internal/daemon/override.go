package daemon

import (
	"fmt"
	"net/http"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/rules"
)

func (d *Daemon) override(w http.ResponseWriter, r *http.Request) {
	var req api.OverrideRequest
	targets, ok := d.read(w, r, &req)
	if !ok {
		return
	}
	if req.Remove {
		d.removeOverride(w, r, *req.Key, targets)
		return
	}
	rate, err := targets[0].Counting(d.node).ParseOverride(req.Rate)
	if err != nil {
		d.failed(w, "override", fmt.Errorf("%w: %w", stint.ErrInvalidOverride, err))
		return
	}
	if !keepsSecrets(w, req.Limit, targets) {
		return
	}
	if req.For != nil {
		req.Until.Time = time.Now().Add(req.For.Duration())
	}
	for _, t := range targets {
		if err := t.SetOverride(r.Context(), d.node, rate, req.Until.Time); err != nil {
			d.failed(w, "override", err)
			return
		}
	}
	reply(w, http.StatusOK, api.OKResponse{OK: true, Warning: targets[0].Unmatched})
}

func (d *Daemon) removeOverride(w http.ResponseWriter, r *http.Request, key string, targets []rules.Target) {
	// An override set under other rules, or by a Go program, can be on the key exactly as given.
	if t := targets[0]; t.Key != key {
		t.Key = key
		targets = append(targets, t)
	}
	for _, t := range targets {
		if err := t.RemoveOverride(r.Context(), d.node); err != nil {
			d.failed(w, "override", err)
			return
		}
	}
	reply(w, http.StatusOK, api.OKResponse{OK: true})
}

// overrides lists one page of a limit's run-time overrides.
func (d *Daemon) overrides(w http.ResponseWriter, r *http.Request) {
	query, ok := readQuery(w, r, "limit", "cursor", "n")
	if !ok {
		return
	}
	n, ok := readSize(w, query, api.DefaultPage)
	if !ok {
		return
	}
	targets, ok := d.find(w, &api.Target{Limit: query.Get("limit"), Key: new("")})
	if !ok {
		return
	}
	page, next, err := d.node.Overrides(targets[0].Limit, query.Get("cursor"), min(n, api.MaxPage))
	if err != nil {
		d.failed(w, "overrides", err)
		return
	}
	body := api.OverridesResponse{Overrides: make([]api.Override, len(page)), Next: next}
	for i, o := range page {
		body.Overrides[i] = api.Override{Key: o.Key, Rate: o.Limit.String(), Until: o.Until.UTC()}
	}
	reply(w, http.StatusOK, body)
}
