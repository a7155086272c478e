package daemon

import (
	"fmt"
	"net/http"
	"strings"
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
		d.removeOverride(w, r, &req, targets)
		return
	}
	base, set := targets[0].Counting(d.node), (*rules.Target).SetOverride
	if req.Temporary {
		if own, ok := d.node.Override(targets[0].Key, base); ok && own.Calendar != stint.NoCalendar {
			base = own
		}
		base.Zone, base.Anchor = "", 0 // the node prefers those of the regular override
		set = (*rules.Target).SetTemporaryOverride
	}
	rate, err := base.ParseOverride(req.Rate)
	if err == nil && namesTokenBucket(req.Rate, rate) && base.Algorithm != stint.TokenBucket && base.Algorithm != stint.Unmetered {
		err = fmt.Errorf("the rate has algorithm %s, but the limit has %s: use the same, or another limit", rate.Algorithm, base.Algorithm)
	}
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
		if err := set(&t, r.Context(), d.node, rate, req.Until.Time); err != nil {
			d.failed(w, "override", err)
			return
		}
	}
	details := []any{"rate", req.Rate, "temporary", req.Temporary}
	if !req.Until.IsZero() {
		details = append(details, "until", req.Until.UTC())
	}
	d.audit(r, "override", targets, details...)
	reply(w, http.StatusOK, api.OKResponse{OK: true, Warning: targets[0].Unmatched})
}

// namesTokenBucket reports whether a rate's text asks for the algorithm that a node takes as unset.
func namesTokenBucket(text string, rate stint.Limit) bool {
	return rate.Events > 0 && rate.Algorithm == stint.TokenBucket && strings.Contains(strings.ToLower(text), "algorithm")
}

func (d *Daemon) removeOverride(w http.ResponseWriter, r *http.Request, req *api.OverrideRequest, targets []rules.Target) {
	key, remove := *req.Key, (*rules.Target).RemoveOverride
	if req.Temporary {
		remove = (*rules.Target).RemoveTemporaryOverride
	}
	// An override set under other rules, or by a Go program, can be on the key exactly as given.
	if t := targets[0]; t.Key != key {
		t.Key = key
		targets = append(targets, t)
	}
	for _, t := range targets {
		if err := remove(&t, r.Context(), d.node); err != nil {
			d.failed(w, "override", err)
			return
		}
	}
	d.audit(r, "remove override", targets, "temporary", req.Temporary)
	resp := api.OKResponse{OK: true}
	if _, remains := d.node.Override(targets[0].Key, targets[0].Counting(d.node)); remains && !req.Temporary {
		resp.Warning = "the key still has a temporary override: to end it, remove again with temporary"
	}
	reply(w, http.StatusOK, resp)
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
		key := d.listedKey(o.Key, targets[0].Limit.Name, false)
		body.Overrides[i] = api.Override{Key: key, Rate: o.Limit.String(), Until: o.Until.UTC(), Temporary: o.Temporary}
	}
	reply(w, http.StatusOK, body)
}
