package client

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

func TestHoldAndChargeWithoutDaemon(t *testing.T) {
	ctx, l := t.Context(), stint.PerDay(10).WithName("api")
	for policy, allowed := range map[Failure]bool{FailError: false, FailClosed: false, FailOpen: true, FailLocal: true} {
		cfg := Config{URL: "http://daemon", Failure: policy, HTTP: &http.Client{Transport: fixedResponse{503, `{"error":"shutting down"}`}}}
		if policy == FailLocal {
			cfg.Local = alone(t)
		}
		c, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		switch h, err := c.Hold(ctx, "u", l, 5, time.Hour); {
		case policy == FailError:
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("got %v, want ErrUnavailable", err)
			}
		case err != nil || h.OK != allowed || h.Source != stint.SourceFallback || allowed && h.Settle(ctx, 2) != nil:
			t.Errorf("%s: hold %+v, %v", policy, h, err)
		}
		if allowed {
			if h, err := c.Hold(ctx, "u", stint.Concurrent(1), 1, time.Minute); err != nil || h.Renew(ctx, time.Hour) != nil {
				t.Errorf("%s: cannot renew %+v, %v", policy, h, err)
			}
		}
		d, err := c.Charge(ctx, "u", l, 1)
		if local := policy == FailLocal; errors.Is(err, ErrUnavailable) == local || local && d.Remaining != 7 {
			t.Errorf("%s: charge %+v, %v", policy, d, err)
		}
	}
}
