package httplimit_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// pausingTaker pauses its first two settling calls, as a slow daemon would.
type pausingTaker struct {
	n              *stint.Node
	calls          atomic.Int32
	paused, resume chan struct{}
}

func (s *pausingTaker) Take(ctx context.Context, k string, l stint.Limit, n int64) (stint.Decision, error) {
	return s.n.Take(ctx, k, l, n)
}
func (s *pausingTaker) Hold(ctx context.Context, k string, l stint.Limit, n int64, ttl time.Duration) (*stint.Hold, error) {
	return s.n.Hold(ctx, k, l, n, ttl)
}
func (s *pausingTaker) Return(ctx context.Context, k string, l stint.Limit, n int64) (int64, error) {
	return s.n.Return(ctx, k, l, n)
}
func (s *pausingTaker) Charge(ctx context.Context, k string, l stint.Limit, n int64) (stint.Decision, error) {
	if s.calls.Add(1) <= 2 {
		s.paused <- struct{}{}
		<-s.resume
	}
	return s.n.Charge(ctx, k, l, n)
}

// A cost that is reported while an earlier one is being applied must win under every rule.
func TestLastCostWinsWhileSettling(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	s := &pausingTaker{n: node, paused: make(chan struct{}), resume: make(chan struct{})}
	checker, err := httplimit.NewChecker(s, httplimit.Options{})
	if err != nil {
		t.Fatal(err)
	}
	A, B := stint.PerDay(100), stint.PerDay(200)
	a := checker.BeginAsks(t.Context(), []httplimit.Ask{
		{Limit: A, Key: "k", Outcome: httplimit.ReportedCost().WithoutHold()},
		{Limit: B, Key: "k", Outcome: httplimit.ReportedCost().WithoutHold()},
	})
	a.Wait()
	a.Detach()
	done := make(chan struct{})
	go func() { a.Finish(200); close(done) }()
	<-s.paused // settle charges A
	s.calls.Store(0)
	a.SetCost(5)
	s.resume <- struct{}{}
	<-s.paused // settle charges B
	s.resume <- struct{}{}
	<-s.paused // end's correctCost has loaded 5, and charges A
	a.SetCost(50)
	s.resume <- struct{}{}
	<-done
	usedA, usedB := 100-node.PeekN("k", A, 0).Remaining, 200-node.PeekN("k", B, 0).Remaining
	if usedA != 50 || usedB != 50 {
		t.Errorf("used A=%d B=%d, want 50 each", usedA, usedB)
	}
}
