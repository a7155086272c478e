package tally_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// warningLog fails the test for each line that is written while it is on.
type warningLog struct {
	t  *testing.T
	on atomic.Bool
}

func (l *warningLog) Write(line []byte) (int, error) {
	if l.on.Load() && !bytes.Contains(line, []byte(`msg="no cluster key`)) {
		l.t.Errorf("%s", bytes.TrimSpace(line))
	}
	return len(line), nil
}

// podNetwork is a network on which the address of a stopped pod does not even refuse connections.
type podNetwork struct{ host }

func (h podNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := h.host.Dial(ctx, addr)
	if err != nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return conn, nil
}

// changingLimits adds limits whose rate, algorithm and mode differ between versions.
func changingLimits(version int) []stint.Limit {
	rate := stint.Limit{Name: "rate", Events: int64(1000 * (1 + version)), Per: time.Hour}
	kind, err := stint.ParseLimit([]string{"1000/day", "2000/day algorithm=sliding-window mode=owner"}[version%2])
	if err != nil {
		panic(err)
	}
	return append(limits(version), rate, kind.WithName("kind"))
}

func (d deploy) testWarnings(t *testing.T, encrypted bool) {
	run(t, func(s *service) {
		s.discovery, s.addresses, s.limits, s.hotKeys = d.discovery, d.replicas, changingLimits, 100
		s.interval = testkit.Size[time.Duration](40, 10, 10) * time.Millisecond
		if d.surge {
			s.addresses += d.batch
		}
		log := &warningLog{t: s.T}
		s.configure = func(_ *pod, cfg *stint.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn})).With("pod", cfg.Name)
			if encrypted {
				cfg.ClusterKeys = [][]byte{bytes.Repeat([]byte{1}, 32)}
			}
			if !d.static && !d.reuse {
				cfg.Transport = podNetwork{cfg.Transport.(host)}
			}
		}
		s.launch(d.replicas)
		log.on.Store(true)
		defer log.on.Store(false)
		s.deploy(d)
		time.Sleep(testkit.Size(12*time.Second, time.Minute, time.Minute))
		s.closing.Wait()
		if text := s.problem(); text != "" {
			s.Error(text)
		}
	})
}

func TestHealthyDeploysLogNoWarning(t *testing.T) {
	testkit.Long(t)
	stale := discovery{name: "dns-stale", late: 5 * time.Second, linger: 30 * time.Second}
	sample := []deploy{
		{2, 1, false, graceful, 3 * time.Second, discovery{name: "static", static: true}},
		{3, 1, true, graceful, 8 * time.Second, stale},
		{1, 1, true, rollback, 3 * time.Second, cachedDNS},
	}
	healthy := slices.DeleteFunc(grid(), func(d deploy) bool {
		startsApart := d.late > 10*time.Second
		spareSeeds := d.static && d.surge && (d.replicas == 1 || d.delay > 40*time.Second) // unused for long
		return d.kind == crash || startsApart || spareSeeds
	})
	for i, d := range append(sample, testkit.Sample(t, 0, 3, healthy)...) {
		encrypted := i%2 == 0
		t.Run(fmt.Sprintf("%v,key=%t", d, encrypted), func(t *testing.T) { d.testWarnings(t, encrypted) })
	}
}
