package httplimit

import (
	"context"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyrate"
)

// decideWithOverrides calls decide, and then sets each ruling's Policy to its key's own rate.
func (m *limiter) decideWithOverrides(ctx context.Context, rulings []Ruling) (ok bool, err error) {
	var remote *keyrate.Recorder
	if m.node == nil {
		remote = &keyrate.Recorder{Context: ctx}
		ctx = remote
	}
	ok, err = m.decide(ctx, rulings)
	for i := range rulings {
		r := &rulings[i]
		r.base = r.Policy
		if own, found := m.override(r, remote); found {
			r.Policy = own.WithName(called(r.base))
		}
	}
	return ok, err
}

// override returns the rate of r's key if it has its own.
func (m *limiter) override(r *Ruling, remote *keyrate.Recorder) (stint.Limit, bool) {
	switch {
	case r.limiter != nil:
		own := r.limiter.LimitFor(r.Key)
		return own, own != r.Policy
	case m.node != nil:
		return m.node.Override(r.Key, r.Policy)
	}
	text := remote.Rate(called(r.Policy), r.Key)
	if text == "" {
		return stint.Limit{}, false
	}
	own, err := stint.ParseLimit(text) // a newer daemon may use options that this version lacks
	return own, err == nil
}
