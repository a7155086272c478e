package tally_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
)

// skewedHost is a host whose wall clock is ahead.
type skewedHost struct {
	host
	ahead time.Duration
}

func (h skewedHost) ConfigureEngine(cfg *replica.Config) {
	wall := cfg.Wall
	cfg.Wall = func() int64 { return wall() + int64(h.ahead) }
}

// skewClocks gives the pods that start next the given clocks, in order.
func (s *service) skewClocks(ahead ...time.Duration) {
	s.configure = func(_ *pod, cfg *stint.Config) {
		cfg.Transport, ahead = skewedHost{cfg.Transport.(host), ahead[0]}, ahead[1:]
	}
}

// By their own clocks, the new pods start in the next month. It must not begin with this one's usage.
func TestFastClocksJoinAsMonthEnds(t *testing.T) {
	testkit.Long(t)
	const ahead = 3 * time.Second
	for name, clocks := range map[string][]time.Duration{
		"the median stays":           {0, 0, 0},
		"the median passes midnight": {0, 0, ahead},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(s *service) {
				year, month, _ := time.Now().UTC().Date()
				end := time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)
				s.tally.monthEnd, s.tally.skew = end, ahead+unreplicated
				time.Sleep(time.Until(end) - 16*time.Second)
				s.skewClocks(clocks...)
				s.launch(len(clocks))
				s.skewClocks(ahead, ahead)
				s.start(2, time.Until(end)-2*time.Second)
				time.Sleep(4 * time.Second)
				s.check(time.Minute)
			})
		})
	}
}
