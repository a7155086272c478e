package adapters

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/connectlimit"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/grpclimit"
	"github.com/stint-go/stint/httplimit"
)

// A pairTransport serves rules with a real server, over connections in memory, until the test ends.
type pairTransport struct {
	name  string
	rpc   bool // a stream's status follows its messages
	serve func(t *testing.T, taker stint.Taker, rules []pairRule, accept func() *flight) pairClient
}

// A pairClient sends a request and reads the whole response. It returns nil, errPassword, a
// deniedFor, or an unexpected error.
type pairClient func(pairRequest) error

// deniedFor is a denial with its Retry-After.
type deniedFor time.Duration

func (d deniedFor) Error() string { return fmt.Sprint("denied for ", time.Duration(d)) }

// errNoRetry is a 413, or RESOURCE_EXHAUSTED without a delay.
var errNoRetry = errors.New("refused, with no advice to retry")

func deniedByHeader(h http.Header) error {
	if h.Get("Retry-After") == "" {
		return errNoRetry
	}
	seconds, err := strconv.Atoi(h.Get("Retry-After"))
	if err != nil {
		return fmt.Errorf("reading Retry-After: %w", err)
	}
	return deniedFor(time.Duration(seconds) * time.Second)
}

const (
	unaryMethod, streamMethod = "/pairs.Service/Unary", "/pairs.Service/Stream"
	pairURL                   = "http://pairs.test"
)

func pairTransports() []pairTransport {
	all := []pairTransport{{"grpc", true, servePairGRPC}, {"connect", true, servePairConnect}, {"connect2", true, servePairConnect2}}
	for _, s := range stacks {
		all = append(all, s.pairTransport())
	}
	return all
}

func parseCost(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	must(err)
	return n
}

func pairHTTPOptions(rules []pairRule) (options httplimit.Options) {
	for _, r := range rules {
		rule := httplimit.Rule{
			Limit: r.limit, DryRun: r.has(withDryRun),
			Key:     httplimit.KeyFunc(false, func(req *http.Request) (string, bool) { return req.Header.Get(r.header), true }),
			Outcome: r.outcome(httplimit.CountStatus(http.StatusUnauthorized), httplimit.CountStatus(http.StatusOK)),
		}
		if r.has(withCost) {
			rule.Cost = func(req *http.Request) int64 { return parseCost(req.Header.Get("Cost")) }
		}
		if r.has(withPlan) {
			rule.Rate = func(req *http.Request) (stint.Limit, bool) { return r.limitFor(req.Header.Get(r.header)), true }
		}
		options.Rules = append(options.Rules, rule)
	}
	return options
}

func pairGRPCOptions(rules []pairRule) (options grpclimit.Options) {
	get := func(ctx context.Context, name string) string { return metadata.ValueFromIncomingContext(ctx, name)[0] }
	for _, r := range rules {
		rule := grpclimit.Rule{
			Limit: r.limit, DryRun: r.has(withDryRun),
			Key:     grpclimit.KeyFunc(false, func(ctx context.Context, _ grpclimit.Call) (string, bool) { return get(ctx, r.header), true }),
			Outcome: r.outcome(grpclimit.CountCodes(codes.Unauthenticated), grpclimit.CountCodes(codes.OK)),
		}
		if r.has(withCost) {
			rule.Cost = func(ctx context.Context, _ grpclimit.Call) int64 { return parseCost(get(ctx, "Cost")) }
		}
		if r.has(withPlan) {
			rule.Rate = func(ctx context.Context, _ grpclimit.Call) (stint.Limit, bool) {
				return r.limitFor(get(ctx, r.header)), true
			}
		}
		options.Rules = append(options.Rules, rule)
	}
	return options
}

// listenInMemory returns a listener, and a function that connects to it, whatever the address.
//
// gRPC's bufconn does not work here. net/http sets a past deadline after each response, and clears it at once. bufconn
// can apply that deadline late, which cancels the context of every later request on the connection.
func listenInMemory() (net.Listener, func(context.Context, string) (net.Conn, error)) {
	host := memnet.New(1).Host("10.0.0.1")
	ln, err := host.Listen(":80")
	must(err)
	return ln, func(ctx context.Context, _ string) (net.Conn, error) { return host.Dial(ctx, ln.Addr().String()) }
}

// serveInMemory returns a client whose connections all lead to s.
func serveInMemory(t *testing.T, s server) *http.Client {
	ln, dial := listenInMemory()
	go s.Serve(ln)
	client := &http.Client{Transport: &http.Transport{
		DisableCompression: true,
		DialContext:        func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
	}}
	t.Cleanup(func() {
		client.CloseIdleConnections()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Errorf("shutting down: %v", err)
		}
		ln.Close()
	})
	return client
}

func (s stack) pairTransport() pairTransport { return pairTransport{s.name, false, s.servePair} }

func (s stack) servePair(t *testing.T, taker stint.Taker, rules []pairRule, accept func() *flight) pairClient {
	handle := func(c call) {
		f := accept()
		if f.streams && !f.fails {
			c.stream(func(send func(string)) {
				send("first\n")
				f.work(c.ctx, nil)
			})
		} else if f.work(c.ctx, errPassword) != nil {
			c.respond(http.StatusUnauthorized, "no")
		} else {
			c.respond(http.StatusOK, "ok")
		}
	}
	client := serveInMemory(t, s.build(&service{taker: taker, options: []httplimit.Options{pairHTTPOptions(rules)}, handle: handle}))
	return func(r pairRequest) error {
		req, err := http.NewRequest(http.MethodGet, pairURL+item, nil)
		must(err)
		for name, value := range r.headers() {
			req.Header.Set(name, value)
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		_, err = io.Copy(io.Discard, resp.Body)
		switch resp.StatusCode {
		case http.StatusOK:
			return err
		case http.StatusUnauthorized:
			return errPassword
		case http.StatusTooManyRequests:
			return deniedByHeader(resp.Header)
		case http.StatusRequestEntityTooLarge:
			return errNoRetry
		}
		return errors.New(resp.Status)
	}
}

func servePairConnect(t *testing.T, taker stint.Taker, rules []pairRule, accept func() *flight) pairClient {
	type empty = emptypb.Empty
	limit := connect.WithInterceptors(connectlimit.Must(taker, pairHTTPOptions(rules)))
	failure := func() error { return connect.NewError(connect.CodeUnauthenticated, errPassword) }
	mux := http.NewServeMux()
	mux.Handle(unaryMethod, connect.NewUnaryHandlerSimple(unaryMethod, func(ctx context.Context, m *empty) (*empty, error) {
		return m, accept().work(ctx, failure())
	}, limit))
	mux.Handle(streamMethod, connect.NewServerStreamHandlerSimple(streamMethod, func(ctx context.Context, m *empty, s *connect.ServerStream[empty]) error {
		if err := s.Send(m); err != nil {
			return err
		}
		return accept().work(ctx, failure())
	}, limit))

	client := serveInMemory(t, &http.Server{Handler: mux})
	noGzip := connect.WithAcceptCompression("gzip", nil, nil) // it would take most of the test's time
	unary := connect.NewClient[empty, empty](client, pairURL+unaryMethod, noGzip)
	streaming := connect.NewClient[empty, empty](client, pairURL+streamMethod, noGzip)
	invoke := func(r pairRequest) error {
		req := connect.NewRequest(new(empty))
		for name, value := range r.headers() {
			req.Header().Set(name, value)
		}
		if !r.streams {
			_, err := unary.CallUnary(t.Context(), req)
			return err
		}
		stream, err := streaming.CallServerStream(t.Context(), req)
		if err != nil {
			return err
		}
		defer stream.Close()
		for stream.Receive() {
		}
		return stream.Err()
	}
	return func(r pairRequest) error {
		err := invoke(r)
		switch connect.CodeOf(err) {
		case connect.CodeUnauthenticated:
			return errPassword
		case connect.CodeResourceExhausted:
			denial, _ := errors.AsType[*connect.Error](err)
			return deniedByHeader(denial.Meta())
		}
		return err
	}
}

// pairGRPCService is what protoc would generate, with its handlers.
func pairGRPCService(accept func() *flight) *grpc.ServiceDesc {
	failure := status.Error(codes.Unauthenticated, "no")
	unary := func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		m := new(emptypb.Empty)
		if err := decode(m); err != nil {
			return nil, err
		}
		return intercept(ctx, m, &grpc.UnaryServerInfo{FullMethod: unaryMethod}, func(ctx context.Context, m any) (any, error) {
			return m, accept().work(ctx, failure)
		})
	}
	stream := func(_ any, s grpc.ServerStream) error {
		if err := s.SendMsg(new(emptypb.Empty)); err != nil {
			return err
		}
		return accept().work(s.Context(), failure)
	}
	return &grpc.ServiceDesc{
		ServiceName: "pairs.Service",
		Methods:     []grpc.MethodDesc{{MethodName: "Unary", Handler: unary}},
		Streams:     []grpc.StreamDesc{{StreamName: "Stream", Handler: stream, ServerStreams: true, ClientStreams: true}},
	}
}

func servePairGRPC(t *testing.T, taker stint.Taker, rules []pairRule, accept func() *flight) pairClient {
	limit, err := grpclimit.New(taker, pairGRPCOptions(rules))
	must(err)
	server := grpc.NewServer(grpc.UnaryInterceptor(limit.Unary), grpc.StreamInterceptor(limit.Stream))
	desc := pairGRPCService(accept)
	server.RegisterService(desc, nil)
	ln, dial := listenInMemory()
	go server.Serve(ln)
	t.Cleanup(server.Stop)

	conn, err := grpc.NewClient("passthrough:///pairs.test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(dial))
	must(err)
	t.Cleanup(func() { conn.Close() })
	invoke := func(r pairRequest) error {
		ctx := metadata.NewOutgoingContext(t.Context(), metadata.New(r.headers()))
		if !r.streams {
			return conn.Invoke(ctx, unaryMethod, new(emptypb.Empty), new(emptypb.Empty))
		}
		stream, err := conn.NewStream(ctx, &desc.Streams[0], streamMethod)
		for err == nil {
			err = stream.RecvMsg(new(emptypb.Empty))
		}
		return err
	}
	return func(r pairRequest) error {
		err := invoke(r)
		wait, hasWait := grpclimit.RetryAfter(err)
		switch code := status.Code(err); {
		case errors.Is(err, io.EOF):
			return nil
		case code == codes.Unauthenticated:
			return errPassword
		case code == codes.ResourceExhausted && hasWait:
			return deniedFor(wait)
		case code == codes.ResourceExhausted:
			return errNoRetry
		}
		return err
	}
}
