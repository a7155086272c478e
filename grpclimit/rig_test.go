package grpclimit

import (
	"context"
	"io"
	"net"
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/stint-go/stint"
)

type text = wrapperspb.StringValue

const unaryMethod, streamMethod = "/test.Echo/Unary", "/test.Echo/Stream"

// echo fails for the request "fail", and reports a numeric request as the call's cost.
func echo(ctx context.Context, req any) (any, error) {
	value := req.(*text).Value
	if value == "fail" {
		return nil, status.Error(codes.Unauthenticated, "wrong password")
	}
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		SetCost(ctx, n)
	}
	return req, nil
}

var service = grpc.ServiceDesc{
	ServiceName: "test.Echo",
	Methods: []grpc.MethodDesc{{MethodName: "Unary", Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		req := new(text)
		if err := decode(req); err != nil {
			return nil, err
		}
		return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: unaryMethod}, echo)
	}}},
	// The handler discards errors, which must not hide a denial.
	Streams: []grpc.StreamDesc{{StreamName: "Stream", ClientStreams: true, ServerStreams: true, Handler: func(_ any, s grpc.ServerStream) error {
		for m := new(text); s.RecvMsg(m) == nil; {
			s.SendMsg(m)
		}
		return nil
	}}},
}

type conn struct {
	*grpc.ClientConn
	t *testing.T
}

// serve starts a gRPC server on an in-memory listener, so that it works under synctest.
func serve(t *testing.T, taker stint.Taker, o Options, clients ...*Client) conn {
	t.Helper()
	var opts []grpc.DialOption
	for _, c := range clients {
		opts = append(opts, grpc.WithChainUnaryInterceptor(c.Unary), grpc.WithChainStreamInterceptor(c.Stream))
	}
	return serveAndDial(t, taker, o, opts...)
}

// serveAndDial is like serve, with options for the client's connection.
func serveAndDial(t *testing.T, taker stint.Taker, o Options, opts ...grpc.DialOption) conn {
	t.Helper()
	limit, err := New(taker, o)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(limit.Unary), grpc.StreamInterceptor(limit.Stream), grpc.WaitForHandlers(true))
	server.RegisterService(&service, nil)
	listener := bufconn.Listen(1 << 16)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	opts = append(opts,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }),
	)
	cc, err := grpc.NewClient("passthrough:///echo", opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cc.Close() })
	return conn{cc, t}
}

// call makes a unary call with a 30 s deadline and checks its code.
func (c conn) call(want codes.Code, value string, md ...string) error {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(c.t.Context(), md...), 30*time.Second)
	defer cancel()
	reply := new(text)
	err := c.Invoke(ctx, unaryMethod, &text{Value: value}, reply)
	if status.Code(err) != want || err == nil && reply.Value != value {
		c.t.Fatalf("call %q: got %q, %v, want %v", value, reply.Value, err, want)
	}
	return err
}

// stream opens a stream and exchanges one message for each wanted code.
func (c conn) stream(ctx context.Context, wants ...codes.Code) {
	c.t.Helper()
	s, err := c.NewStream(ctx, &service.Streams[0], streamMethod)
	if err != nil {
		c.t.Fatal(err)
	}
	for i, want := range wants {
		if err := s.SendMsg(&text{Value: "ab"}); err != nil && err != io.EOF {
			c.t.Fatal(err)
		}
		if err := s.RecvMsg(new(text)); status.Code(err) != want {
			c.t.Fatalf("message %d: got %v, want %v", i, err, want)
		}
	}
}

func open(t *testing.T) *stint.Node {
	t.Helper()
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(context.Background()) })
	return node
}

func rules(list ...Rule) Options { return Options{Rules: list} }

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

const allowed, denied = codes.OK, codes.ResourceExhausted
