package grpclimit

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/stint-go/stint"
)

// RetryAfter returns the delay in the RetryInfo of a gRPC error, and whether it has a valid one.
// If there are several, it returns the first delay that is not zero.
func RetryAfter(err error) (time.Duration, bool) {
	said := false
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok && info.GetRetryDelay().IsValid() {
			wait := info.GetRetryDelay().AsDuration()
			if wait > 0 {
				return wait, true
			}
			said = said || wait == 0
		}
	}
	return 0, said
}

// exhausted returns the error for a denial.
func exhausted(v *Verdict) error {
	binding := v.Refused()
	if binding == nil { // only if the taker returned inconsistent results
		return status.Error(codes.ResourceExhausted, "Too many requests.")
	}
	quota := new(errdetails.QuotaFailure)
	for i := range v.Rulings {
		r := &v.Rulings[i]
		if reason := r.Reason(); reason != "" {
			name := strings.ToValidUTF8(r.Limit, "\uFFFD") // protobuf rejects other strings
			quota.Violations = append(quota.Violations, &errdetails.QuotaFailure_Violation{
				Subject: name, Description: reason, QuotaId: name, QuotaValue: r.Policy.Events,
			})
		}
	}
	return statusError(codes.ResourceExhausted, binding.Reason(), binding.RetryAfter, quota)
}

// unavailable returns the error for a call that was neither denied nor served.
func (s *Server) unavailable(ctx context.Context, wait time.Duration, message string) error {
	if err := ctx.Err(); err != nil {
		return status.FromContextError(err).Err()
	}
	s.pushBack(ctx, wait)
	return statusError(codes.Unavailable, message, wait)
}

// pushBack sets the trailer that gRPC's own retry policies read in place of RetryInfo. They sleep
// for all of it, whatever their maxBackoff and the deadline. A negative value stops their retries.
func (s *Server) pushBack(ctx context.Context, wait time.Duration) {
	longest := cmp.Or(s.options.MaxPushback, time.Minute)
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		longest = min(longest, left-left/10) // leave time for the network and the retry itself
	}
	ms := int64(-1)
	if wait != stint.Never && wait <= longest {
		ms = int64((wait-1)/time.Millisecond) + 1
	}
	// This fails only if the call has ended, or did not come from a gRPC server.
	_ = grpc.SetTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", strconv.FormatInt(ms, 10)))
}

func statusError(code codes.Code, message string, wait time.Duration, details ...protoadapt.MessageV1) error {
	if wait != stint.Never {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(wait)})
	}
	st := status.New(code, message)
	if detailed, err := st.WithDetails(details...); err == nil {
		st = detailed
	}
	return st.Err()
}
