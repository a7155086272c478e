package envoy

import (
	"context"
	"iter"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Field numbers of a request, a descriptor and an entry.
const (
	domainField, descriptorsField = 1, 2
	entriesField                  = 1
	keyField, valueField          = 1, 2
)

// Register adds the service to a gRPC server. Unlike RegisterRateLimitServiceServer, it counts a
// request's descriptors before decoding them, and fails large requests with the code Unavailable
// while others use 32 MiB. For a request that is not decoded, interceptors see an empty one.
//
// It also accepts text that is not UTF-8, and reads the invalid bytes as Latin-1. With
// RegisterRateLimitServiceServer, one such byte in a header fails the call, and Envoy allows the request.
func (s *Service) Register(server grpc.ServiceRegistrar) {
	desc := rlsv3.RateLimitService_ServiceDesc
	desc.Methods = []grpc.MethodDesc{{MethodName: "ShouldRateLimit", Handler: s.serveGRPC}}
	server.RegisterService(&desc, s)
}

func (s *Service) serveGRPC(_ any, ctx context.Context, receive func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
	raw := new(emptypb.Empty) // keeps every field undecoded
	if err := receive(raw); err != nil {
		s.reportFailure(err)
		return nil, err
	}
	memory := reservation{total: &s.reserved}
	defer memory.release()
	req, invalid := decodeRequest(raw.ProtoReflect().GetUnknown(), &memory)
	handle := func(ctx context.Context, req any) (any, error) {
		if invalid != nil {
			s.reportFailure(invalid)
			return nil, invalid
		}
		return s.ShouldRateLimit(ctx, req.(*rlsv3.RateLimitRequest))
	}
	if intercept == nil {
		return handle(ctx, req)
	}
	return intercept(ctx, req, &grpc.UnaryServerInfo{Server: s, FullMethod: rlsv3.RateLimitService_ShouldRateLimit_FullMethodName}, handle)
}

// decodeRequest returns a request, which is not nil even on error.
func decodeRequest(data []byte, memory *reservation) (*rlsv3.RateLimitRequest, error) {
	req := new(rlsv3.RateLimitRequest)
	descriptors, allEntries := 0, 0
	for descriptor := range messagesIn(data, descriptorsField) {
		entries := 0
		for range messagesIn(descriptor, entriesField) {
			entries++
		}
		if entries > maxEntries {
			return req, tooManyEntries(descriptors, entries)
		}
		if descriptors++; descriptors > maxDescriptors {
			return req, errTooManyDescriptors
		}
		allEntries += entries
	}
	if err := memory.grow(2*len(data) + bytesPerMessage*(descriptors+allEntries)); err != nil {
		return req, err
	}
	if proto.Unmarshal(data, req) == nil {
		return req, nil
	}
	// Envoy sends the bytes of a header as they came, but protobuf rejects text that is not UTF-8.
	// An error would let the request escape all of its limits.
	if err := memory.grow(3 * len(data)); err != nil { // for the copy, and for strings of twice the length
		return req, err
	}
	repaired := requestText.appendRepaired(make([]byte, 0, 2*len(data)), data)
	if err := proto.Unmarshal(repaired, req); err != nil {
		return req, status.Errorf(codes.Internal, "decoding the request: %v", err) // grpc-go's code
	}
	return req, nil
}

// bytesValue returns the value of the well-formed, length-prefixed field with which data begins.
func bytesValue(data []byte) []byte {
	_, _, tag := protowire.ConsumeTag(data)
	value, _ := protowire.ConsumeBytes(data[tag:])
	return value
}

// messagesIn yields the values of a repeated message field, up to the first malformed field.
func messagesIn(data []byte, field protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(data) > 0 {
			number, kind, n := protowire.ConsumeField(data)
			if n < 0 {
				return
			}
			if number == field && kind == protowire.BytesType && !yield(bytesValue(data)) {
				return
			}
			data = data[n:]
		}
	}
}
