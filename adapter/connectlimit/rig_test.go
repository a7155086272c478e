package connectlimit_test

import (
	"context"
	"errors"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/connectlimit"
	"github.com/stint-go/stint/httplimit"
)

type text = wrapperspb.StringValue

const (
	first  = "/test.v1.Service/First"
	second = "/test.v1.Service/Second"

	ok        connect.Code = 0
	exhausted              = connect.CodeResourceExhausted
)

// A rig calls a loopback server with one protocol and one kind of RPC.
type rig struct {
	*testing.T
	node     *stint.Node
	protocol connect.ClientOption
	kind     connect.StreamType
	server   *httptest.Server

	handle func(ctx context.Context, message string) error // the service
	outer  func(http.Handler) http.Handler                 // optional HTTP middleware
}

func openNode(tb testing.TB) *stint.Node {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { node.Close(context.Background()) })
	return node
}

// each runs test for every protocol and kind of RPC.
func each(t *testing.T, test func(r *rig)) {
	protocols := map[string]connect.ClientOption{
		"connect": connect.WithClientOptions(), "grpc": connect.WithGRPC(), "grpcweb": connect.WithGRPCWeb(),
	}
	kinds := []connect.StreamType{connect.StreamTypeUnary, connect.StreamTypeClient, connect.StreamTypeServer, connect.StreamTypeBidi}
	for name, protocol := range protocols {
		for _, kind := range kinds {
			t.Run(name+"/"+kind.String(), func(t *testing.T) {
				test(&rig{T: t, node: openNode(t), protocol: protocol, kind: kind, handle: failAsNamed})
			})
		}
	}
}

// failAsNamed fails if the message is the name of a code.
func failAsNamed(_ context.Context, message string) error {
	var code connect.Code
	if code.UnmarshalText([]byte(message)) != nil {
		return nil
	}
	return connect.NewError(code, errors.New("from the service"))
}

func (r *rig) limit(rules ...httplimit.Rule) connect.Interceptor {
	return connectlimit.Must(r.node, httplimit.Options{Rules: rules})
}

func (r *rig) handler(procedure string, option connect.HandlerOption) http.Handler {
	switch r.kind {
	case connect.StreamTypeUnary:
		return connect.NewUnaryHandlerSimple(procedure, func(ctx context.Context, m *text) (*text, error) {
			return m, r.handle(ctx, m.Value)
		}, option)
	case connect.StreamTypeClient:
		return connect.NewClientStreamHandlerSimple(procedure, func(ctx context.Context, s *connect.ClientStream[text]) (*text, error) {
			s.Receive()
			return s.Msg(), errors.Join(s.Err(), r.handle(ctx, s.Msg().Value))
		}, option)
	case connect.StreamTypeServer:
		return connect.NewServerStreamHandlerSimple(procedure, func(ctx context.Context, m *text, s *connect.ServerStream[text]) error {
			return errors.Join(s.Send(m), r.handle(ctx, m.Value))
		}, option)
	}
	return connect.NewBidiStreamHandler(procedure, func(ctx context.Context, s *connect.BidiStream[text, text]) error {
		m, err := s.Receive()
		if err != nil {
			return err
		}
		return errors.Join(s.Send(m), r.handle(ctx, m.Value))
	}, option)
}

func (r *rig) serve(interceptors ...connect.Interceptor) {
	mux := http.NewServeMux()
	for _, procedure := range []string{first, second} {
		mux.Handle(procedure, r.handler(procedure, connect.WithInterceptors(interceptors...)))
	}
	r.server = httptest.NewUnstartedServer(mux)
	if r.outer != nil {
		r.server.Config.Handler = r.outer(mux)
	}
	r.server.Config.ErrorLog = log.New(io.Discard, "", 0) // some handlers panic
	r.server.EnableHTTP2 = true
	r.server.StartTLS()
	r.Cleanup(r.server.Close)
}

// A reply has the error's message and metadata, or the response headers if the call succeeded.
type reply struct {
	code    connect.Code
	message string
	header  http.Header
}

// call sends one message, with headers as pairs of name and value, and waits for the RPC to end.
func (r *rig) call(procedure, message string, pairs ...string) reply {
	header := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		header.Set(pairs[i], pairs[i+1])
	}
	header, err := r.exchange(procedure, wrapperspb.String(message), header)
	if failure, found := errors.AsType[*connect.Error](err); found {
		return reply{failure.Code(), failure.Message(), failure.Meta()}
	}
	if err != nil {
		r.Errorf("got an error without a code: %v", err)
	}
	return reply{header: header}
}

func (r *rig) exchange(procedure string, m *text, header http.Header) (http.Header, error) {
	client := connect.NewClient[text, text](r.server.Client(), r.server.URL+procedure, r.protocol)
	ctx, info := connect.NewClientContext(r.Context())
	maps.Copy(info.RequestHeader(), header)
	switch r.kind {
	case connect.StreamTypeUnary:
		_, err := client.CallUnary(ctx, connect.NewRequest(m))
		return info.ResponseHeader(), err
	case connect.StreamTypeClient:
		s := client.CallClientStream(ctx)
		s.Send(m) // CloseAndReceive reports the error
		_, err := s.CloseAndReceive()
		return info.ResponseHeader(), err
	case connect.StreamTypeServer:
		s, err := client.CallServerStream(ctx, connect.NewRequest(m))
		if err != nil {
			return nil, err
		}
		defer s.Close()
		for s.Receive() {
		}
		return s.ResponseHeader(), s.Err()
	}
	s := client.CallBidiStream(ctx)
	defer s.CloseResponse()
	s.Send(m) // Receive reports the error
	s.CloseRequest()
	for {
		if _, err := s.Receive(); errors.Is(err, io.EOF) {
			return s.ResponseHeader(), nil
		} else if err != nil {
			return nil, err
		}
	}
}

// expect calls the first procedure and checks the code.
func (r *rig) expect(want connect.Code, message string, pairs ...string) reply {
	r.Helper()
	return r.expectAt(first, want, message, pairs...)
}

func (r *rig) expectAt(procedure string, want connect.Code, message string, pairs ...string) reply {
	r.Helper()
	got := r.call(procedure, message, pairs...)
	if got.code != want {
		r.Errorf("%s %q %q: got %v (%s), want %v", procedure, message, pairs, got.code, got.message, want)
	}
	return got
}

func (r *rig) expectHeader(got reply, name, want string) {
	r.Helper()
	if values := got.header.Values(name); len(values) != 1 || values[0] != want {
		r.Errorf("%s: got %q, want %q once", name, values, want)
	}
}
