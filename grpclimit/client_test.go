package grpclimit

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestClientRetries(t *testing.T) {
	for name, tt := range map[string]struct {
		client  Client
		limit   stint.Limit
		request string
		want    codes.Code
		tries   int32
		wait    time.Duration
	}{
		"RetryInfo":           {Client{}, stint.PerMinute(6), "a", allowed, 2, 10 * time.Second},
		"named like a cap":    {Client{}, stint.PerDay(8640).WithName("callsPerDay"), "a", allowed, 2, 10 * time.Second},
		"last attempt":        {Client{Tries: 1}, stint.PerMinute(6), "a", denied, 1, 0},
		"beyond MaxWait":      {Client{MaxWait: time.Second}, stint.PerMinute(6), "a", denied, 1, 0},
		"beyond the deadline": {Client{}, stint.PerMinute(1), "a", denied, 1, 0},
		"no RetryInfo":        {Client{}, stint.PerMinute(6), "too long", denied, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				var calls atomic.Int32
				o := rules(Rule{Limit: tt.limit.WithBurst(1), Cost: length})
				o.Observe = func(context.Context, Call, *Verdict) { calls.Add(1) }
				c, start := serve(t, open(t), o, &tt.client), time.Now()
				c.call(allowed, "a")
				c.call(tt.want, tt.request)
				equal(t, "attempts", calls.Load()-1, tt.tries)
				equal(t, "wait without jitter", time.Since(start).Truncate(time.Second), tt.wait)
			})
		})
	}
}

func TestClientWaits(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		o := rules(Rule{Limit: stint.PerMinute(1)})
		c, start := serve(t, open(t), o, &Client{Limit: open(t).Limiter(stint.PerMinute(1))}), time.Now()
		c.call(allowed, "")
		_, wraps := errors.AsType[*stint.WaitError](c.call(codes.DeadlineExceeded, ""))
		equal(t, "wraps a WaitError", wraps, true)
		c.stream(t.Context(), allowed)
		equal(t, "elapsed", time.Since(start).Round(time.Second), time.Minute)

		serve(t, open(t), o, &Client{ShareRetryAfter: true}).call(codes.Internal, "")
	})
}

func TestClientSharesRetryInfo(t *testing.T) {
	for _, stream := range []bool{false, true} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			upstream := r.Standalone()
			var conns []conn
			for _, node := range r.Cluster(2) {
				client := &Client{Tries: 1, Limit: node.Limiter(stint.PerSecond(100)), ShareRetryAfter: true}
				conns = append(conns, serve(r.T, upstream, rules(Rule{Limit: stint.PerMinute(6).WithBurst(1)}), client))
			}
			conns[0].call(allowed, "")
			if stream {
				conns[0].stream(r.T.Context(), denied)
			} else {
				conns[0].call(denied, "")
			}
			r.Sync()
			conns[1].call(allowed, "") // its only attempt waits for the ban
		})
	}
}

func TestClientSparesOthersAHopelessCall(t *testing.T) {
	violated := func(subject, id string) error {
		quota := &errdetails.QuotaFailure{Violations: []*errdetails.QuotaFailure_Violation{{Subject: subject, QuotaId: id}}}
		return statusError(denied, "quota", 30*time.Second, quota)
	}
	named := func(limit string) error {
		return statusError(denied, "quota", 30*time.Second, &errdetails.ErrorInfo{Metadata: map[string]string{"quota_limit": limit}})
	}
	for _, tt := range []struct {
		name   string
		err    error
		calls  int
		paused bool
	}{
		{"no stated wait", statusError(denied, "too large", stint.Never), 1, false},
		{"forbidden", statusError(codes.PermissionDenied, "not yours", time.Second), 1, false},
		{"daily cap", violated("", "RequestsPerDayPerProject"), 1, false},
		{"monthly cap", violated("project:1", "RequestsPerMonth"), 1, false},
		{"rate limit", violated("", "RequestsPerMinute"), 5, true},
		{"cap named Daily", violated("", "DailyRequests"), 1, false},
		{"cap in ErrorInfo", named("defaultPerDayPerProject"), 1, false},
		{"rate limit in ErrorInfo", named("UnitsPerMinutePerUser"), 5, true},
		{"zero before a wait", statusError(denied, "", 30*time.Second, &errdetails.RetryInfo{RetryDelay: durationpb.New(0)}), 5, true},
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			limiter, calls := r.Standalone().Limiter(stint.PerSecond(50)), 0
			client := &Client{Limit: limiter, ShareRetryAfter: true, Key: func(context.Context, Call) string { return "api" }}
			invoke := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
				calls++
				return tt.err
			}
			err := client.Unary(r.Context(), "/a.B/C", nil, nil, nil, invoke)
			if paused := limiter.PeekN("api", 0).Banned; !errors.Is(err, tt.err) || calls != tt.calls || paused != tt.paused {
				r.Errorf("%s: got %v after %d calls, paused: %v", tt.name, err, calls, paused)
			}
		})
	}
}

func TestClientPausesACallThatHasItsPlace(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		limiter := r.Standalone().Limiter(stint.PerSecond(2).WithAlgorithm(stint.LeakyBucket))
		client := &Client{Limit: limiter, ShareRetryAfter: true, Key: func(context.Context, Call) string { return "api" }}
		limiter.Allow("api")
		start := time.Now()
		time.AfterFunc(100*time.Millisecond, func() { limiter.Ban(r.Context(), "api", 5*time.Second) })
		invoke := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return nil }
		if err := client.Unary(r.Context(), "/a.B/C", nil, nil, nil, invoke); err != nil || time.Since(start) < 5*time.Second {
			r.Errorf("got %v after %v, want the call to wait for the ban", err, time.Since(start))
		}
	})
}

func TestClientNeverShowsItsKey(t *testing.T) {
	const token = "sk_live_123"
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, limit := r.Standalone(), stint.PerHour(1)
		node.Allow(token, limit)
		client := &Client{Limit: node.Limiter(limit), Key: func(context.Context, Call) string { return token }}
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if err := client.Unary(ctx, "/a.B/C", nil, nil, nil, nil); err == nil || strings.Contains(err.Error(), token) {
			r.Errorf("got %v, want an error without the token", err)
		}
		if node.ShownKey(token, limit) == token {
			r.Error("the status page would list the token")
		}
	})
}
