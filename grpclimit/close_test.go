package grpclimit

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestCloseSettlesCall(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(2), nodetest.NoRefill(100)
		cost := ReportedCost()
		limit, err := New(nodes[0], Options{Choose: func(context.Context, Call, []Ask) []Ask {
			return []Ask{{Limit: l, Key: "k", N: 80, Outcome: cost}}
		}})
		if err != nil {
			r.Fatal(err)
		}
		_, err = limit.Unary(r.Context(), nil, &grpc.UnaryServerInfo{FullMethod: unaryMethod}, func(ctx context.Context, _ any) (any, error) {
			SetCost(ctx, 10)
			nodes[0].Stop()
			r.Sync()
			r.CheckRemaining(90, "k", l, nodes...)
			cost.SetCost(ctx, 15)
			return nil, nil
		})
		if err != nil {
			r.Fatal(err)
		}
		r.CheckRemaining(85, "k", l, nodes[0])
	})
}
