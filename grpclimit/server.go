package grpclimit

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// A Server provides the server interceptors. It is safe for concurrent use.
type Server struct {
	options Options // with Rules compiled into Choose and ChoosePerMessage
	checker *httplimit.Checker

	healthDenied atomic.Bool
}

// New returns server interceptors, or an error that lists every invalid option. taker is a
// [*stint.Node], on which New defines the rules' limits, or any other taker that [httplimit.New]
// accepts.
func New(taker stint.Taker, options Options) (*Server, error) {
	errs := options.check()
	shared := httplimit.Options{
		DryRun: options.DryRun, SlotWait: options.SlotWait, SlotQueue: options.SlotQueue,
		Failed: options.Failed, Logger: options.Logger,
	}
	for _, r := range options.Rules {
		shared.Rules = append(shared.Rules, httplimit.Rule{Limit: r.Limit, Outcome: r.Outcome})
	}
	checker, err := httplimit.NewChecker(taker, shared)
	if err != nil {
		errs.Add("%w", err)
	}
	if err := errs.Err("grpclimit"); err != nil {
		return nil, err
	}
	if len(options.Rules) > 0 {
		options.Choose = compile(taker, options.Rules, false)
		options.ChoosePerMessage = compile(taker, options.Rules, true)
	}
	return &Server{options: options, checker: checker}, nil
}

type chooser func(ctx context.Context, c Call, into []Ask) []Ask

// compile returns a chooser for the per-call or the per-message rules, or nil if there are none.
func compile(taker stint.Taker, rules []Rule, perMessage bool) chooser {
	rules = slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool { return r.PerMessage != perMessage })
	if len(rules) == 0 {
		return nil
	}
	limiters := make([]*stint.Limiter, len(rules))
	if node, ok := taker.(*stint.Node); ok {
		for i, r := range rules {
			limiters[i] = node.Limiter(r.Limit)
		}
	}
	return func(ctx context.Context, c Call, into []Ask) []Ask {
		for i, r := range rules {
			ask := Ask{Limit: r.Limit, Limiter: limiters[i], N: 1, Secret: r.Key.secret, DryRun: r.DryRun, Outcome: r.Outcome}
			if r.Cost != nil {
				ask.N = r.Cost(ctx, c)
			}
			if ask.N > 0 {
				ask.Key, _ = r.Key.in(ctx, c)
				into = append(into, ask)
			}
		}
		return into
	}
}

func choose(ctx context.Context, c Call, f chooser) []Ask {
	if f == nil {
		return nil
	}
	return slices.Clip(f(ctx, c, nil)) // f may return a slice that it shares between calls
}

// Unary is a [grpc.UnaryServerInterceptor].
func (s *Server) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	c := Call{info.FullMethod, req}
	if s.options.Skip != nil && s.options.Skip(ctx, c) {
		return handler(ctx, req)
	}
	asks := append(choose(ctx, c, s.options.Choose), choose(ctx, c, s.options.ChoosePerMessage)...)
	err = s.run(ctx, c, asks, func(ctx context.Context) (err error) {
		resp, err = handler(ctx, req)
		return err
	})
	return resp, err
}

// Stream is a [grpc.StreamServerInterceptor]. Once a message is denied, every RecvMsg returns the
// denial, and it becomes the stream's status whatever the handler returns.
func (s *Server) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, c := ss.Context(), Call{Method: info.FullMethod}
	if s.options.Skip != nil && s.options.Skip(ctx, c) {
		return handler(srv, ss)
	}
	return s.run(ctx, c, choose(ctx, c, s.options.Choose), func(ctx context.Context) error {
		stream := &serverStream{ServerStream: ss, server: s, ctx: ctx, method: c.Method}
		err := handler(srv, stream)
		if denial := stream.denial.Load(); denial != nil {
			return *denial
		}
		return err
	})
}

// run calls handler if asks are allowed, and returns the error for the client.
func (s *Server) run(ctx context.Context, c Call, asks []Ask, handler func(context.Context) error) (err error) {
	var delay time.Duration
	failure := s.checker.Do(ctx, asks, func(v *Verdict) error {
		for i := range v.Rulings {
			if r := &v.Rulings[i]; !r.DryRun {
				delay = max(delay, r.Delay)
			}
		}
		err = s.decided(ctx, c, v)
		return err
	}, func(ctx context.Context) int {
		err = handler(ctx)
		st, ok := status.FromError(err)
		if !ok {
			st = status.FromContextError(err) // as the gRPC server does
		}
		return int(st.Code())
	})
	if failure != nil && err == nil {
		return s.unavailable(ctx, delay, "The call would time out in the rate limit queue: try again.")
	}
	return err
}

// decided reports v to the observer, and returns an error unless v is OK.
func (s *Server) decided(ctx context.Context, c Call, v *Verdict) error {
	if s.options.Observe != nil {
		s.options.Observe(ctx, c, v)
	}
	switch {
	case v.OK:
		return nil
	case v.Err != nil:
		return s.unavailable(ctx, time.Second, "The rate limiter is temporarily unavailable: try again.")
	}
	s.warnOfHealthCheck(ctx, c, v)
	if r := v.Refused(); r != nil {
		s.pushBack(ctx, r.RetryAfter)
	}
	if s.options.Denied != nil {
		if err := s.options.Denied(ctx, c, v); err != nil {
			return err
		}
	}
	return exhausted(v)
}

// serverStream carries the verdict and limits received messages.
type serverStream struct {
	grpc.ServerStream
	server *Server
	ctx    context.Context
	method string
	denial atomic.Pointer[error] // a receiving goroutine may outlive the handler
}

func (s *serverStream) Context() context.Context { return s.ctx }

func (s *serverStream) RecvMsg(m any) error {
	if denial := s.denial.Load(); denial != nil {
		return *denial
	}
	perMessage := s.server.options.ChoosePerMessage
	if err := s.ServerStream.RecvMsg(m); err != nil || perMessage == nil {
		return err
	}
	c := Call{s.method, m}
	err := s.server.run(s.ctx, c, perMessage(s.ctx, c, nil), func(context.Context) error { return nil })
	if err != nil {
		s.denial.Store(new(err))
	}
	return err
}
