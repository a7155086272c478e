package grpclimit

import (
	"context"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/testkit"
)

// trackedBy returns how many calls, slots and waits node would end if it closed now. It must be
// called in a bubble, because it waits for the other goroutines.
func trackedBy(node *stint.Node) (n int) {
	synctest.Wait()
	set := reflect.ValueOf(inside.Of(node).InProgress).Elem()
	mu := (*sync.Mutex)(set.FieldByName("mu").Addr().UnsafePointer())
	mu.Lock()
	defer mu.Unlock()
	for _, field := range set.Fields() {
		if field.Kind() == reflect.Map {
			n += field.Len()
		}
	}
	return n
}

// idleStream is a stream without messages.
type idleStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s idleStream) Context() context.Context { return s.ctx }

// Whatever a node still tracks after a call's end stays in memory until the node closes.
func TestNodeTracksNothingAfterCallsEnd(t *testing.T) {
	kinds := map[string]func(context.Context, *Server, func() error) error{
		"unary": func(ctx context.Context, s *Server, handler func() error) error {
			_, err := s.Unary(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/a/B"}, func(context.Context, any) (any, error) { return nil, handler() })
			return err
		},
		"stream": func(ctx context.Context, s *Server, handler func() error) error {
			return s.Stream(nil, idleStream{ctx: ctx}, &grpc.StreamServerInfo{FullMethod: "/a/B"}, func(any, grpc.ServerStream) error { return handler() })
		},
	}
	for kind, call := range kinds {
		for _, end := range []string{"finished", "error", "panic", "canceled", "denied"} {
			t.Run(kind+"/"+end, func(t *testing.T) {
				testkit.Bubble(t, func(t *testing.T) {
					node, err := stint.Open(stint.Config{})
					if err != nil {
						t.Fatal(err)
					}
					defer node.Close(t.Context())
					s, err := New(node, Options{Rules: []Rule{
						{Key: Method(), Limit: stint.Limit{Name: "cost", Events: 100, Per: time.Hour}, Outcome: ReportedCost()},
						{Key: Method(), Limit: stint.Concurrent(1).WithName("slots")},
					}})
					if err != nil {
						t.Fatal(err)
					}
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					during := 0
					func() {
						defer func() {
							if p := recover(); p != nil && p != end {
								panic(p)
							}
						}()
						_ = call(ctx, s, func() error {
							during = trackedBy(node)
							switch end {
							case "error":
								return status.Error(codes.Internal, "failed")
							case "panic":
								panic(end)
							case "canceled":
								cancel()
								return ctx.Err()
							case "denied": // the enclosing call has the only slot
								if err := call(ctx, s, func() error { return nil }); status.Code(err) != codes.ResourceExhausted {
									t.Errorf("second call: got %v, want a denial", err)
								}
							}
							return nil
						})
					}()
					if after := trackedBy(node); during != 2 || after != 0 {
						t.Errorf("the node tracks %d things during the call and %d after it, want 2 and 0", during, after)
					}
				})
			})
		}
	}
}
