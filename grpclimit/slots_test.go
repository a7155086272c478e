package grpclimit

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestSlotWait(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, l := r.Standalone(), stint.Concurrent(1)
		c := serve(r.T, node, Options{
			Choose:   func(context.Context, Call, []Ask) []Ask { return []Ask{{Limit: l, Key: "k"}} },
			SlotWait: 2 * time.Second,
		})
		if _, err := node.Hold(context.Background(), "k", l, 1, 3*time.Second); err != nil {
			r.Fatal(err)
		}
		c.call(codes.ResourceExhausted, "hello")
		c.call(codes.OK, "hello")
	})
}
