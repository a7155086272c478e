package strict_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

// lossyStore loses the requests or the responses of Decide.
type lossyStore struct {
	stint.Store
	loses atomic.Value // "requests", "responses" or ""
}

func (s *lossyStore) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) (err error) {
	loses := s.loses.Load()
	if loses != "requests" {
		err = s.Store.Decide(ctx, asks, into)
	}
	if loses != "" {
		return errors.New("connection lost")
	}
	return err
}

func TestChargeDuringOutageCountsOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("needs Redis")
	}
	client := virtualClient{addr: redistest.Start(t).Addr()}
	for i, algorithm := range takertest.Algorithms {
		policy := []stint.Failure{stint.FailLocal, stint.FailClosed, stint.FailOpen, stint.FailPeers}[i%4]
		l := stint.PerDay(10).WithName("api").WithAlgorithm(algorithm).WithMode(stint.Strict).WithOnFailure(policy)
		for _, loses := range []string{"requests", "responses"} {
			testkit.Bubble(t, func(t *testing.T) {
				store := &lossyStore{Store: client.store(t, algorithm.String()+loses)}
				store.loses.Store(loses)
				node := openNode(t, stint.Config{Strict: store})
				for _, n := range []int64{500, 3, 70} {
					if d, err := node.Charge(bg, key, l, n); err != nil || d.Source != stint.SourceFallback || d.OK != (policy == stint.FailOpen) {
						t.Errorf("%v: Charge(%d) = %+v, %v", l, n, d, err)
					}
				}
				store.loses.Store("")
				time.Sleep(5 * time.Second)
				if used, err := node.Reset(bg, key, l); used != 573 || err != nil {
					t.Errorf("%v, lost %s: Redis counted %d, %v, want 573", l, loses, used, err)
				}
			})
		}
	}
}
