package rlserver

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/stint-go/stint/internal/testkit"
)

func TestReceiverIsBounded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<20), grpc.NewServer(receiveOptions()...)
		r := newReceiver(server)
		healthv1.RegisterHealthServer(r, health.NewServer())
		go server.Serve(listener)
		defer server.Stop()
		conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		check := func(service string, want codes.Code) {
			t.Helper()
			if _, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{Service: service}); status.Code(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		stall := func(calls int) {
			for range calls {
				if _, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, healthv1.Health_Check_FullMethodName); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
		}
		check(strings.Repeat("x", 500_000), codes.ResourceExhausted)
		stall(maxReceiving)
		check("", codes.OK) // once the stalled calls have lost their turns
		stall(maxReceiving + maxWaiting)
		if len(r.turns) != maxReceiving {
			t.Errorf("%d calls are receiving, want %d", len(r.turns), maxReceiving)
		}
		check("", codes.Unavailable)
	})
}
