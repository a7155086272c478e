package adapters

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/connect2limit"
)

var errConnect2Password = connect.NewError(connect.CodeUnauthenticated, errPassword.Error())

// connect2Method returns a method that runs work. A stream responds before that, and a unary call after it.
func connect2Method(spec connect.Spec, work func(context.Context) error) connect.Method {
	return connect.Method{Spec: spec, Handler: func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		m := new(emptypb.Empty)
		if err := stream.Receive(m); err != nil {
			return err
		}
		if spec.StreamType == connect.StreamTypeServer {
			return errors.Join(stream.Send(m), work(ctx))
		}
		if err := work(ctx); err != nil {
			return err
		}
		return stream.Send(m)
	}}
}

func buildConnect2(s *service) server {
	rpc := connect.NewServer(limiters(s, connect2limit.Must, connect2limit.Wrap)...)
	for procedure, err := range map[string]error{item: nil, login: errConnect2Password} {
		rpc.Register(connect2Method(connect.Spec{Procedure: procedure}, func(context.Context) error { return err }))
	}
	mux := http.NewServeMux()
	connecthttp.Mount(mux, rpc)
	mux.Handle(statusPath+"/", s.status)
	return &http.Server{Handler: mux}
}

func servePairConnect2(t *testing.T, taker stint.Taker, rules []pairRule, accept func() *flight) pairClient {
	unary := connect.Spec{Procedure: unaryMethod}
	streaming := connect.Spec{Procedure: streamMethod, StreamType: connect.StreamTypeServer}
	work := func(ctx context.Context) error { return accept().work(ctx, errConnect2Password) }
	rpc := connect.NewServer(connect2limit.Must(taker, pairHTTPOptions(rules)))
	rpc.Register(connect2Method(unary, work), connect2Method(streaming, work))
	mux := http.NewServeMux()
	connecthttp.Mount(mux, rpc)

	noGzip := connecthttp.WithCompressors() // it would take most of the test's time
	client := connect.NewClient(connecthttp.NewTransport(serveInMemory(t, &http.Server{Handler: mux}), pairURL, noGzip))
	invoke := func(ctx context.Context, streams bool) error {
		if !streams {
			return client.CallUnary(ctx, unary, new(emptypb.Empty), new(emptypb.Empty))
		}
		stream, err := client.CallServerStream(ctx, streaming, new(emptypb.Empty))
		for err == nil {
			err = stream.Receive(new(emptypb.Empty))
		}
		return err
	}
	return func(r pairRequest) error {
		ctx, info := connect.NewClientContext(t.Context())
		for name, value := range r.headers() {
			info.RequestHeader().Set(name, value)
		}
		err := invoke(ctx, r.streams)
		switch code := connect.CodeOf(err); {
		case errors.Is(err, io.EOF):
			return nil
		case code == connect.CodeUnauthenticated:
			return errPassword
		case code == connect.CodeResourceExhausted:
			return deniedByHeader(maps.Collect(info.ResponseHeader().All()))
		}
		return err
	}
}
