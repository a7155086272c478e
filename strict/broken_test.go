package strict_test

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A broken connection, as after a proxy restart or CLIENT KILL, fails only the calls in flight
// and does not open the circuit breaker.
func TestBrokenConnection(t *testing.T) {
	t.Parallel()
	r, log := redistest.Start(t), &syncLog{}
	n := openNode(t, stint.Config{Strict: openStore(t, r.URL(), ""), Logger: slog.New(slog.NewTextHandler(log, nil))})
	l := n.Limiter(stint.PerDay(1_000_000_000).WithMode(stint.Strict))
	const callers = 256
	kills := testkit.Size[int64](3, 10, 10)
	var asked, fell atomic.Int64
	stop := busily(callers, func(int) {
		if l.Allow("ann").Source == stint.SourceStrict {
			asked.Add(1)
		} else {
			fell.Add(1)
		}
	})
	for i := range kills {
		before := asked.Load()
		testkit.Eventually(t, patience, "the load goes on", func() bool { return asked.Load() > before+1000 })
		if i == 0 {
			killDuringCall(t, r)
		} else {
			r.Do("CLIENT", "KILL", "TYPE", "normal")
		}
	}
	stop()
	if got := fell.Load(); got == 0 || got > callers*kills {
		t.Errorf("%d takes did without a server that was there, want no more than were under way, %d", got, callers*kills)
	}
	if text := log.take(); strings.Contains(text, "strict store unavailable") {
		t.Errorf("it was given up:\n%s", text)
	}
}

// killDuringCall breaks the connections while a script awaits its reply. A kill at a random moment can come when every
// caller has just had its reply, and then fails no call.
func killDuringCall(t *testing.T, r *redistest.Server) {
	r.Do("CLIENT", "PAUSE", "60000", "WRITE")
	testkit.Eventually(t, patience, "a call waits", func() bool { return r.Info("blocked_clients", "INFO", "clients") != "0" })
	r.Do("CLIENT", "KILL", "TYPE", "normal")
	r.Do("CLIENT", "UNPAUSE")
}

// busily has so many callers do something over and over, until it is stopped.
func busily(callers int, do func(caller int)) (stop func()) {
	var stopped atomic.Bool
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for !stopped.Load() {
				do(i)
			}
		})
	}
	return func() { stopped.Store(true); all.Wait() }
}
