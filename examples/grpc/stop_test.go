package main

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/grpclimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/stinttest"
)

// endlessService works until its call is canceled, and reports no cost.
type endlessService struct {
	testpb.UnimplementedTestServiceServer
}

func (endlessService) EmptyCall(ctx context.Context, _ *testpb.Empty) (*testpb.Empty, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestStopRefundsCutOffCalls(t *testing.T) {
	const calls, estimate = 10, 4000
	nodes, tokens := stinttest.Cluster(t, 2), stint.PerDay(100_000).WithAlgorithm(stint.SlidingLog).WithName("tokens")
	peer := nodes[1].Limiter(tokens)
	limit, err := grpclimit.New(nodes[0], grpclimit.Options{Choose: func(context.Context, grpclimit.Call, []grpclimit.Ask) []grpclimit.Ask {
		return []grpclimit.Ask{{Limit: tokens, Key: "acme", N: estimate, Outcome: grpclimit.ReportedCost()}}
	}})
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(limit.Unary))
	testpb.RegisterTestServiceServer(server, endlessService{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	var callers sync.WaitGroup
	for range calls {
		callers.Go(func() { _, _ = testpb.NewTestServiceClient(conn).EmptyCall(t.Context(), &testpb.Empty{}) })
	}
	used := func() int64 { return tokens.Events - peer.Peek("acme").Remaining }
	testkit.Eventually(t, time.Minute, "the peer has the estimates", func() bool { return used() == calls*estimate })
	stop(server, nodes[0], 10*time.Millisecond)
	callers.Wait()
	testkit.Eventually(t, 10*time.Second, "the peer has the refunds", func() bool { return used() == 0 })
}
