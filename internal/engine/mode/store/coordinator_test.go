package store

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestTaskGroupWaitsAndThenStartsNothing(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var g taskGroup
		start := time.Now()
		g.spawn(func() { time.Sleep(time.Second) })
		g.closeAndWait()
		expect(t, "waited", time.Since(start), time.Second)
		g.spawn(func() { t.Error("a task ran after closeAndWait") })
		synctest.Wait()
	})
}

func TestNewNodeClaimsNoUpdatesFromPeers(t *testing.T) {
	f := newFixture(t, bucketDef, Config{})
	p := f.l.policyFor(f.hash, f.now)
	known := f.l.knowledge(&p, f.hash, f.now, 1, new(attachment))
	expect(t, "lag", int64(known.Lag), t0-uninformed)
}

// A pingedBackend counts its pings.
type pingedBackend struct {
	Backend
	pings int
}

func (b *pingedBackend) Ping(context.Context) error {
	b.pings++
	return nil
}

func TestNewNodeChecksSupportOnce(t *testing.T) {
	f, backend := newFixture(t, bucketDef, Config{Probes: true}), new(pingedBackend)
	f.c.cfg.Backend = backend
	for _, now := range []int64{t0, t0 + supportInterval} {
		f.c.checkSupport(t.Context(), now)
		f.c.tasks.running.Wait()
	}
	expect(t, "pings", backend.pings, 1)
}
