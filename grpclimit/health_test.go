package grpclimit

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

func TestHealthChecks(t *testing.T) {
	for _, skip := range []bool{false, true} {
		var log strings.Builder
		o := rules(Rule{Limit: stint.PerDay(1)})
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		wantDenials, wantWarnings := 2, 1
		if skip {
			o.Skip, wantDenials, wantWarnings = IsHealthCheck, 0, 0
		}
		s, err := New(open(t), o)
		if err != nil {
			t.Fatal(err)
		}
		denials, info := 0, &grpc.UnaryServerInfo{FullMethod: "/grpc.health.v1.Health/Check"}
		for range 3 {
			if _, err := s.Unary(t.Context(), nil, info, func(context.Context, any) (any, error) { return nil, nil }); err != nil {
				denials++
			}
		}
		equal(t, "denials", denials, wantDenials)
		equal(t, "warnings", strings.Count(log.String(), "IsHealthCheck"), wantWarnings)
	}
}

func TestRetryPushback(t *testing.T) {
	for cost, want := range map[int64]string{1: "1000", 2: "-1"} {
		testkit.Bubble(t, func(t *testing.T) {
			c := serve(t, open(t), rules(Rule{Limit: stint.PerSecond(1), Cost: func(context.Context, Call) int64 { return cost }}))
			var trailer metadata.MD
			for range 2 {
				_ = c.Invoke(t.Context(), unaryMethod, new(text), new(text), grpc.Trailer(&trailer))
			}
			equal(t, "unary", strings.Join(trailer["grpc-retry-pushback-ms"], ","), want)
			s, err := c.NewStream(t.Context(), &service.Streams[0], streamMethod)
			if err != nil {
				t.Fatal(err)
			}
			_ = s.RecvMsg(new(text))
			equal(t, "stream", strings.Join(s.Trailer()["grpc-retry-pushback-ms"], ","), want)
		})
	}
}
