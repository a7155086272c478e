package rlserver

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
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
		dial := func() *grpc.ClientConn {
			conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			return conn
		}
		client := healthv1.NewHealthClient(dial())
		check := func(service string, want codes.Code) {
			t.Helper()
			if _, err := client.Check(t.Context(), &healthv1.HealthCheckRequest{Service: service}); status.Code(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		stall := func(connections, calls int) {
			for range connections {
				conn := dial()
				for range calls / connections {
					if _, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, healthv1.Health_Check_FullMethodName); err != nil {
						t.Fatal(err)
					}
				}
			}
			synctest.Wait()
		}
		check(strings.Repeat("x", 500_000), codes.ResourceExhausted)
		watch, err := client.Watch(metadata.AppendToOutgoingContext(t.Context(), "x", strings.Repeat("x", 60_000)), &healthv1.HealthCheckRequest{})
		if err == nil {
			_, err = watch.Recv()
		}
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a watch with large headers: got %v", err)
		}

		stall(1, 2*maxReceiving)
		start := time.Now()
		check("", codes.OK)
		if waited := time.Since(start); waited > 0 {
			t.Errorf("one stalled connection delayed another by %v", waited)
		}
		time.Sleep(time.Minute)

		stall(maxReceiving, maxReceiving)
		check("", codes.OK) // once the stalled calls have lost their turns
		stall(maxReceiving, maxReceiving+maxWaiting)
		if len(r.turns) != maxReceiving {
			t.Errorf("%d calls are receiving, want %d", len(r.turns), maxReceiving)
		}
		check("", codes.Unavailable)
	})
}
