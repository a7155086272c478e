package grpclimit

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
)

// IsHealthCheck reports whether c is a call to the standard health service. Use it as
// [Options.Skip]: probes carry no credentials, so other callers can exhaust their budget.
func IsHealthCheck(_ context.Context, c Call) bool {
	return strings.HasPrefix(c.Method, "/grpc.health.v1.Health/")
}

// warnOfHealthCheck logs the first health check that is denied.
func (s *Server) warnOfHealthCheck(ctx context.Context, c Call, v *Verdict) {
	if IsHealthCheck(ctx, c) && !s.healthDenied.Swap(true) {
		cmp.Or(s.options.Logger, slog.Default()).WarnContext(ctx,
			"health check denied by a rate limit: set Options.Skip to grpclimit.IsHealthCheck", "method", c.Method, "verdict", v)
	}
}
