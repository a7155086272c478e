package rlserver

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	"github.com/stint-go/stint/envoy"
)

// gRPC buffers a whole message once a handler asks for it, and one flow control window until then.
const (
	maxReceiving   = 32
	maxPerPeer     = 8 // of those on one connection, so that it cannot stall the others
	maxWaiting     = 1024
	windowBytes    = 64 << 10
	receiveTimeout = 2 * time.Second // so that a stalled client gives up its turn

	// A watch keeps its request and headers.
	maxHealthRequestBytes = 4 << 10
	maxHealthHeaderBytes  = 16 << 10
)

type cancelKey struct{}

// receiveOptions returns the options that a receiver's server needs.
func receiveOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(envoy.MaxRequestBytes), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(envoy.MaxRequestBytes),
		// Only the stream's own context can interrupt a read.
		grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
			ctx, cancel := context.WithCancel(ctx)
			return context.WithValue(ctx, cancelKey{}, cancel), nil
		}),
	}
}

// A receiver registers services so that they read a bounded number of messages at once.
type receiver struct {
	server  grpc.ServiceRegistrar
	turns   chan struct{}
	waiting atomic.Int64

	mu    sync.Mutex
	peers map[*peer.Peer]*peerTurns // gRPC has one Peer for each connection
}

// peerTurns exists while a connection has calls that are receiving or waiting.
type peerTurns struct {
	turns chan struct{}
	calls int // guarded by receiver.mu
}

func newReceiver(server grpc.ServiceRegistrar) *receiver {
	return &receiver{server: server, turns: make(chan struct{}, maxReceiving), peers: make(map[*peer.Peer]*peerTurns)}
}

// RegisterService implements [grpc.ServiceRegistrar].
func (r *receiver) RegisterService(desc *grpc.ServiceDesc, service any) {
	bounded := *desc
	bounded.Methods, bounded.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
	for i, method := range desc.Methods {
		bounded.Methods[i].Handler = func(service any, ctx context.Context, read func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			return method.Handler(service, ctx, func(m any) error { return r.receive(ctx, read, m) }, intercept)
		}
	}
	for i, method := range desc.Streams {
		bounded.Streams[i].Handler = func(service any, stream grpc.ServerStream) error {
			return method.Handler(service, boundedStream{stream, r})
		}
	}
	r.server.RegisterService(&bounded, service)
}

type boundedStream struct {
	grpc.ServerStream
	receiver *receiver
}

func (s boundedStream) RecvMsg(m any) error {
	return s.receiver.receive(s.Context(), s.ServerStream.RecvMsg, m)
}

func (r *receiver) receive(ctx context.Context, read func(any) error, m any) error {
	from, _ := peer.FromContext(ctx)
	own := r.countCalls(from, 1)
	defer r.countCalls(from, -1)
	if err := r.awaitTurn(ctx, own); err != nil {
		return err
	}
	defer func() { <-own }()
	if err := r.awaitTurn(ctx, r.turns); err != nil {
		return err
	}
	defer func() { <-r.turns }()
	defer time.AfterFunc(receiveTimeout, ctx.Value(cancelKey{}).(context.CancelFunc)).Stop()
	if err := read(m); err != nil {
		return err
	}
	if check, ok := m.(*healthv1.HealthCheckRequest); ok {
		return checkHealthSize(ctx, check)
	}
	return nil
}

func checkHealthSize(ctx context.Context, check *healthv1.HealthCheckRequest) error {
	const fieldOverhead = 32 // as HTTP/2 counts it
	headers, _ := metadata.FromIncomingContext(ctx)
	headerBytes := 0
	for name, values := range headers {
		for _, value := range values {
			headerBytes += len(name) + len(value) + fieldOverhead
		}
	}
	if proto.Size(check) > maxHealthRequestBytes || headerBytes > maxHealthHeaderBytes {
		return status.Errorf(codes.ResourceExhausted, "the health request is too large: send at most %d bytes, and %d of metadata",
			maxHealthRequestBytes, maxHealthHeaderBytes)
	}
	return nil
}

// countCalls adds n to the calls of a connection, and returns the turns that they share.
func (r *receiver) countCalls(from *peer.Peer, n int) chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peers[from]
	if p == nil {
		p = &peerTurns{turns: make(chan struct{}, maxPerPeer)}
		r.peers[from] = p
	}
	if p.calls += n; p.calls == 0 {
		delete(r.peers, from)
	}
	return p.turns
}

func (r *receiver) awaitTurn(ctx context.Context, turns chan<- struct{}) error {
	select {
	case turns <- struct{}{}:
		return nil
	default:
	}
	defer r.waiting.Add(-1)
	if r.waiting.Add(1) > maxWaiting {
		return status.Error(codes.Unavailable, "too many requests are being received: try again")
	}
	select {
	case turns <- struct{}{}:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}
