package strict_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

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
				var recovered atomic.Bool
				store := &nodetest.Store{Next: client.store(t, algorithm.String()+loses)}
				store.Intercept = func(c nodetest.Call, next func() error) error {
					if c.Method != "Decide" || recovered.Load() {
						return next()
					}
					if loses == "responses" {
						_ = next()
					}
					return errors.New("connection lost")
				}
				node := openNode(t, stint.Config{Strict: store})
				for _, n := range []int64{500, 3, 70} {
					if d, err := node.Charge(bg, key, l, n); err != nil || d.Source != stint.SourceFallback || d.OK != (policy == stint.FailOpen) {
						t.Errorf("%v: Charge(%d) = %+v, %v", l, n, d, err)
					}
				}
				recovered.Store(true)
				time.Sleep(5 * time.Second)
				if used, err := node.Reset(bg, key, l); used != 573 || err != nil {
					t.Errorf("%v, lost %s: Redis counted %d, %v, want 573", l, loses, used, err)
				}
			})
		}
	}
}
