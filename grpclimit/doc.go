// Package grpclimit provides rate limiting interceptors for gRPC servers and clients.
//
//	limit, err := grpclimit.New(node, grpclimit.Options{Skip: grpclimit.IsHealthCheck, Rules: []grpclimit.Rule{
//		{Limit: stint.PerMinute(100).WithName("api")},
//	}})
//	if err != nil {
//		return err
//	}
//	server := grpc.NewServer(
//		grpc.ChainUnaryInterceptor(limit.Unary),
//		grpc.ChainStreamInterceptor(limit.Stream),
//	)
//
// This allows 100 calls per minute for each IPv4 address or IPv6 /64. A denied call fails with
// RESOURCE_EXHAUSTED. Its status has a QuotaFailure with one violation for each limit that denied
// it and, unless the call can never be allowed, a RetryInfo. The trailer
// grpc-retry-pushback-ms has the same delay, or -1 if that is too long to sleep for; see
// [Options.MaxPushback]. Keys are never sent to the client.
//
// Decisions are those of package httplimit: a call consumes from all its limits or none, per-key
// overrides apply, a leaky bucket delays the call, and a concurrency limit holds its slots until
// the handler returns.
//
// [Client] limits outgoing calls and honors RetryInfo.
package grpclimit
