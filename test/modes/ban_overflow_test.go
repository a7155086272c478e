package modes_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Keys that do not fit the table share one count, so its denial says nothing about any of them.
func TestFullTableBansNoNewKeyInAnOutage(t *testing.T) {
	for _, mode := range []stint.Mode{stint.Owner, stint.Strict} {
		for _, policy := range []stint.Failure{stint.FailPeers, stint.FailLocal} {
			t.Run(mode.String()+"/"+policy.String(), func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					cfg := r.Config(1)
					cfg.JoinTimeout = time.Hour // no key has an owner
					cfg.Strict, cfg.MaxKeys = nodetest.FailingStore(errRefused), 64
					l := r.Open(cfg).Limiter(stint.PerHour(1).WithMode(mode).WithOnFailure(policy).WithBan(time.Hour))

					denied := 0
					for i := range 500 {
						d := l.Allow(strconv.Itoa(i))
						if d.Banned {
							r.Fatalf("the first take of key %d got %+v", i, d)
						}
						if !d.OK {
							denied++
						}
					}
					if denied == 0 {
						r.Error("every key has fit the table")
					}
					if d := l.Allow("0"); !d.Banned {
						r.Errorf("the second take of a key with its own count got %+v, want a ban", d)
					}
				})
			})
		}
	}
}
