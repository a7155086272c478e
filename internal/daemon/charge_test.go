package daemon

import (
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/internal/testkit"
)

func TestChargePastTheLimit(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _ := ruled(t, "limits: {api: 50/min}")
		expectPost(t, h, "take", acme(`"n":50`), "status:200")
		expectPost(t, h, "charge", acme(`"n":30`), "status:200", "ok:false", "retry_after:37.2 ")
		expectPost(t, h, "charge", acme(`"n":-1`), "status:400")
		expectPost(t, h, "take", acme(`"n":1`), "status:429", "retry_after:37.2 ")
	})
}

func TestClientHoldsAndCharges(t *testing.T) {
	_, c := asking(t, client.Config{})
	ctx, l := t.Context(), stint.Limit{Name: "web"}
	h, err := c.Hold(ctx, "u", l, 4, time.Hour)
	must(t, err)
	denied, err := c.Hold(ctx, "u", l, 2, time.Hour)
	if err != nil || !h.OK || denied.OK {
		t.Fatalf("got %+v, then %+v, %v", h, denied, err)
	}
	must(t, h.Settle(ctx, 1))
	for _, ended := range []*stint.Hold{h, denied} {
		if err := ended.Release(ctx); !errors.Is(err, stint.ErrNoHold) {
			t.Errorf("got %v, want ErrNoHold", err)
		}
	}
	if d, err := c.Charge(ctx, "u", l, 2); err != nil || d.Remaining != 2 {
		t.Errorf("got %+v, %v, want 2 remaining", d, err)
	}
}
