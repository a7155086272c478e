package daemon

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
)

func (d *Daemon) takeAll(w http.ResponseWriter, r *http.Request, req *api.TakeRequest) {
	takes, status, err := d.takes(req)
	if err != nil {
		fail(w, status, "%v", err)
		return
	}
	into := make([]stint.Decision, len(takes))
	from := time.Now()
	_, err = d.node.TakeAll(r.Context(), takes, into)
	stamp(w, from)
	if err != nil {
		d.failed(w, "take", err)
		return
	}
	tight := tightest(into)
	results := make([]api.Decision, len(into))
	for i := range into {
		results[i] = api.NewDecision(&into[i])
	}
	all := api.NewDecision(tight)
	for _, one := range results { // what was taken together goes together
		all.Delay = max(all.Delay, one.Delay)
	}
	answer(w, tight, api.TakeAllResponse{Decision: all, Results: results})
}

// takes checks the takes of a request and names their limits.
func (d *Daemon) takes(req *api.TakeRequest) ([]stint.Take, int, error) {
	bad := http.StatusBadRequest
	switch {
	case req.Take != api.Take{}:
		return nil, bad, errors.New("limit, key and n cannot be combined with takes: move them into the array")
	case req.Wait != nil:
		return nil, bad, errors.New("wait cannot be combined with takes: only a single take can wait")
	}
	if err := (api.BatchRequest{Takes: req.Takes}).Validate(); err != nil {
		return nil, bad, err
	}
	takes := make([]stint.Take, len(req.Takes))
	for i := range req.Takes {
		a, name := &req.Takes[i], fmt.Sprintf("takes[%d].", i)
		if err := a.Validate(); err != nil {
			return nil, bad, fmt.Errorf("%s%w", name, err)
		}
		if a.Events() == 0 {
			return nil, bad, fmt.Errorf("%sn is 0: each entry must take at least 1 event; remove this entry", name)
		}
		limit, ok := d.node.Limit(a.Limit)
		if !ok {
			return nil, http.StatusNotFound, unknown(a.Limit)
		}
		takes[i] = stint.Take{Limit: limit, Key: *a.Key, N: a.Events()}
	}
	return takes, 0, nil
}

// tightest is the decision that speaks for all: the refusal with the longest wait, or if
// there is none the admission with the least left.
func tightest(all []stint.Decision) *stint.Decision {
	best := &all[0]
	for i := range all {
		d := &all[i]
		switch {
		case d.OK != best.OK:
			if !d.OK {
				best = d
			}
		case !d.OK && d.RetryAfter > best.RetryAfter, d.OK && d.Remaining < best.Remaining:
			best = d
		}
	}
	return best
}
