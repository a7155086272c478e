package daemon

import (
	"context"
	"net/http"
	"sync"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/rules"
)

// usageReaders is how many keys of a request are read at once. It hides the round trips to owners or
// the store without crowding out takes.
const usageReaders = 16

// usage reports the usage of several keys, or fails as a whole.
func (d *Daemon) usage(w http.ResponseWriter, r *http.Request) {
	var req api.UsageRequest
	if status, err := decode(w, r, &req); err != nil {
		fail(w, status, "%v", err)
		return
	}
	if err := req.Validate(); err != nil {
		fail(w, http.StatusBadRequest, "%v", err)
		return
	}
	if _, ok := d.find(w, &api.Target{Limit: req.Limit, Key: new("")}); !ok {
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	rows := make([]api.KeyUsage, len(req.Keys))
	var wg sync.WaitGroup
	for first := range min(usageReaders, len(rows)) {
		wg.Go(func() {
			for i := first; i < len(rows) && ctx.Err() == nil; i += usageReaders {
				t, err := d.resolveTake(&api.Target{Limit: req.Limit, Key: req.Keys[i]})
				if err == nil {
					rows[i], err = d.usageOf(ctx, *req.Keys[i], &t)
				}
				if err != nil {
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	if err := context.Cause(ctx); err != nil {
		d.failed(w, "usage", err)
		return
	}
	reply(w, http.StatusOK, api.UsageResponse{Usage: rows})
}

func (d *Daemon) usageOf(ctx context.Context, key string, t *rules.Target) (api.KeyUsage, error) {
	u, err := d.node.Usage(ctx, t.Key, t.Counting(d.node))
	return api.KeyUsage{Key: key, Usage: api.Usage(u), Rate: d.ownRate(t)}, err
}
