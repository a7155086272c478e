package cluster_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// machines runs nodes whose wall clocks a test can step. Virtual time starts at midnight. To a node, a suspend is a step
// forward, because its monotonic clock stops. The simulator tests suspends during which other nodes keep running.
type machines struct {
	*nodetest.Rig
	limit     stint.Limit
	nodes     []*stint.Node
	ahead     []atomic.Int64 // by how much each wall clock is ahead of virtual time
	suspended []atomic.Int64 // how much of that each operating system reports as a suspend
	logs      []bytes.Buffer
	dir       string // for state files, if not empty
}

const dailyQuota = "1000/day calendar=day"

// withMachines runs f with nodes that are not open yet.
func withMachines(t *testing.T, size int, limit string, f func(m *machines)) {
	t.Run(fmt.Sprint(size, " nodes/", limit), func(t *testing.T) {
		nodetest.Run(t, func(r *nodetest.Rig) {
			f(&machines{
				Rig: r, limit: quota(r, limit),
				nodes: make([]*stint.Node, size), ahead: make([]atomic.Int64, size), logs: make([]bytes.Buffer, size),
				suspended: make([]atomic.Int64, size),
			})
		})
	})
}

// eachSetup runs f on one node and on three, in shared and owner mode.
func eachSetup(t *testing.T, limit string, f func(m *machines)) {
	for _, size := range []int{1, 3} {
		for _, mode := range []string{"shared", "owner"} {
			withMachines(t, size, limit+" mode="+mode, f)
		}
	}
}

func (m *machines) open(i int) {
	cfg := m.Config(i)
	if len(m.nodes) == 1 {
		cfg.Bind = ""
	}
	if m.dir != "" {
		cfg.StateFile = filepath.Join(m.dir, cfg.Name)
	}
	cfg.Logger = slog.New(slog.NewTextHandler(&m.logs[i], &slog.HandlerOptions{Level: slog.LevelWarn}))
	cfg.Transport = configuredTransport{cfg.Transport, func(cfg *replica.Config) {
		wall := cfg.Wall
		cfg.Wall = func() int64 { return wall() + m.ahead[i].Load() }
		cfg.Suspended = m.suspended[i].Load
	}}
	m.nodes[i] = m.Open(cfg)
	m.nodes[i].Limiter(m.limit)
}

func (m *machines) start() {
	for i := range m.nodes {
		m.open(i)
	}
	m.AwaitCluster(m.nodes...)
}

func (m *machines) stop() {
	for _, n := range m.nodes {
		if err := n.Close(bg); err != nil {
			m.Fatal(err)
		}
	}
}

func (m *machines) step(i int, by time.Duration) { m.ahead[i].Add(int64(by)) }

func (m *machines) stepAll(by time.Duration) {
	for i := range m.nodes {
		m.step(i, by)
	}
}

func (m *machines) use(i int, events int64) {
	m.Helper()
	if d := m.nodes[i].AllowN("ann", m.limit, events); !d.OK {
		m.Fatalf("node %d denies %d events: %+v", i, events, d)
	}
	m.Sync()
}

func (m *machines) checkLeft(want int64) {
	m.Helper()
	m.CheckRemaining(want, "ann", m.limit, m.nodes...)
}

// checkWarnings stops the nodes, and counts each one's warnings about a suspend.
func (m *machines) checkWarnings(want int) {
	m.Helper()
	m.stop()
	for i := range m.logs {
		if log := m.logs[i].String(); strings.Count(log, "stop idle machines instead of suspending them") != want {
			m.Errorf("node %d: want %d warnings about a suspend in:\n%s", i, want, log)
		}
	}
}

// repairTime is long enough for repair to spread a wrong count.
const repairTime = 12 * time.Second

func TestQuotaRenewsDuringSuspendedNights(t *testing.T) {
	eachSetup(t, dailyQuota, func(m *machines) {
		m.stepAll(9 * time.Hour)
		m.start()
		for day := range 6 {
			woke, allowed := time.Now(), int64(0)
			for call := range 300 {
				time.Sleep(testkit.Size[time.Duration](40, 400, 400) * time.Millisecond)
				allowed += nodetest.CountAllowed(m.nodes[call%len(m.nodes)], "ann", m.limit, 1)
			}
			m.Sync()
			// The first calls can come before the nodes have noticed the new day.
			if left := m.nodes[0].Peek("ann", m.limit).Remaining; allowed != 300 || left < 700 || left > 710 {
				m.Errorf("day %d: %d calls allowed and %d left, want 300 and about 700", day+1, allowed, left)
			}
			m.stepAll(24*time.Hour - time.Since(woke))
		}

		for _, n := range m.nodes {
			if problems := n.Problems(); len(problems) > 0 {
				m.Errorf("%s lists %+v", n.Name(), problems)
			}
		}
		if len(m.nodes) == 1 {
			m.checkWarnings(0) // nothing has stood still
		} else {
			m.checkWarnings(1)
		}
	})
}

func TestSuspendEndsOnlyTheWindowsThatHavePassed(t *testing.T) {
	for _, tt := range []struct {
		limit string
		left  int64
	}{
		{"1000/h algorithm=fixed-window", 1000},
		{"1000/h algorithm=sliding-window", 1000},
		{"1000/month calendar=month", 100},
		{"1000/24h algorithm=sliding-log", 100},
	} {
		withMachines(t, 2, tt.limit, func(m *machines) {
			m.stepAll(20 * time.Hour)
			m.start()
			m.use(0, 900)
			m.stepAll(12 * time.Hour)
			time.Sleep(repairTime)
			m.checkLeft(tt.left)
		})
	}
}

// To the node that resumes, peers that are still suspended are unreachable, and their last time is yesterday's.
func TestOneOfThreeResumes(t *testing.T) {
	withMachines(t, 3, dailyQuota, func(m *machines) {
		m.stepAll(20 * time.Hour)
		m.start()
		m.use(0, 900)

		m.Net.Split(nodetest.IP(0))
		m.step(0, 12*time.Hour)
		time.Sleep(3 * time.Second)
		m.use(0, 300)

		m.step(1, 12*time.Hour)
		m.step(2, 12*time.Hour)
		m.Net.Heal()
		m.AwaitCluster(m.nodes...)
		time.Sleep(repairTime)
		m.checkLeft(700)
	})
}

// The nodes were suspended together, so by their monotonic clocks, yesterday's usage is only seconds old.
func TestUsageThatArrivesAfterSuspendStaysInItsWindow(t *testing.T) {
	for _, late := range []time.Duration{200 * time.Millisecond, 5 * time.Second, 70 * time.Second} {
		withMachines(t, 3, dailyQuota, func(m *machines) {
			m.stepAll(20 * time.Hour)
			m.start()
			m.Net.Split(nodetest.IP(0))
			m.use(0, 900)

			m.stepAll(12 * time.Hour)
			time.Sleep(late)
			m.Net.Heal()
			m.AwaitCluster(m.nodes...)
			time.Sleep(repairTime)
			m.checkLeft(1000)
		})
	}
}

func TestClockIsSetAfterBootFromStateFile(t *testing.T) {
	for name, tt := range map[string]struct {
		behind, downtime time.Duration
		left             int64
	}{
		"still yesterday's time": {behind: 12 * time.Hour, downtime: 12 * time.Hour, left: 1000},
		"three days behind":      {behind: 72 * time.Hour, left: 100},
		"29 years behind":        {behind: 29 * 365 * 24 * time.Hour, left: 100},
		"behind, a night later":  {behind: 72 * time.Hour, downtime: 12 * time.Hour, left: 1000},
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range testkit.Sample(t, 1, 3, []int{1, 2, 3}) {
				withMachines(t, size, dailyQuota, func(m *machines) {
					m.dir = m.TempDir()
					m.stepAll(20 * time.Hour)
					m.start()
					m.use(0, 900)
					m.stop()

					m.stepAll(tt.downtime - tt.behind)
					m.start()
					m.checkLeft(100)
					m.stepAll(tt.behind)
					time.Sleep(repairTime)
					m.checkLeft(tt.left)
				})
			}
		})
	}
}

func TestStepBackAndItsCorrectionGiveNoBudget(t *testing.T) {
	withMachines(t, 1, dailyQuota, func(m *machines) {
		m.stepAll(2 * time.Hour)
		m.start()
		m.use(0, 900)
		for _, by := range []time.Duration{-5 * time.Hour, 5 * time.Hour} {
			m.stepAll(by)
			time.Sleep(repairTime)
			m.checkLeft(100)
		}
		m.checkWarnings(0)
	})
}

func TestOneClockThatStepsForwardGivesNoBudget(t *testing.T) {
	for _, size := range []int{2, 3} {
		withMachines(t, size, dailyQuota, func(m *machines) {
			m.stepAll(20 * time.Hour)
			m.start()
			m.use(0, 900)
			m.step(1, 12*time.Hour)
			time.Sleep(65 * time.Second)
			m.checkLeft(100)

			// The step is now too long ago to explain the jump to the mean when the nodes meet again.
			m.Net.Split(nodetest.IP(0))
			time.Sleep(5 * time.Second)
			m.Net.Heal()
			m.AwaitCluster(m.nodes...)
			m.checkLeft(100)
			m.checkWarnings(0)
		})
	}
}

// A node keeps its peers' time in a partition. Only a jump of its own clock is a reason to drop it.
func TestFastClockKeepsClusterTimeAfterPeerSteps(t *testing.T) {
	withMachines(t, 3, dailyQuota, func(m *machines) {
		m.stepAll(20 * time.Hour)
		m.start()
		m.step(0, 6*time.Hour)
		m.use(0, 900)
		time.Sleep(65 * time.Second)

		m.step(1, -time.Hour)
		time.Sleep(3 * time.Second)
		m.step(1, time.Hour)
		time.Sleep(3 * time.Second)
		m.Net.Split(nodetest.IP(0))
		time.Sleep(5 * time.Second)
		if d := m.nodes[0].AllowN("ann", m.limit, 101); d.OK || d.RetryAfter > 4*time.Hour {
			m.Errorf("got %+v, want a denial until the cluster's midnight", d)
		}
	})
}

// Two nodes start in a partition, so neither copies the other's counts or time.
func TestSkewedNodesMeetPromptly(t *testing.T) {
	for _, skew := range []time.Duration{5 * time.Second, 5 * time.Minute} {
		withMachines(t, 2, dailyQuota, func(m *machines) {
			m.stepAll(12 * time.Hour)
			m.step(1, skew)
			m.Net.Split(nodetest.IP(0))
			m.open(0)
			m.open(1)
			readyAfter(m.Rig, m.nodes[1])
			m.use(0, 200)

			m.Net.Heal()
			m.AwaitCluster(m.nodes...)
			time.Sleep(repairTime)
			m.checkLeft(800)
			m.checkWarnings(0)
		})
	}
}

// The slow node is still in yesterday when its peers receive its usage.
func TestSlowNodesUsageAfterMidnightCounts(t *testing.T) {
	withMachines(t, 3, dailyQuota, func(m *machines) {
		m.stepAll(24 * time.Hour)
		m.step(2, -5*time.Minute)
		m.Net.Split(nodetest.IP(2))
		for i := range m.nodes {
			m.open(i)
		}
		readyAfter(m.Rig, m.nodes[2])
		m.use(2, 800)
		time.Sleep(20 * time.Second)

		m.Net.Heal()
		m.AwaitCluster(m.nodes...)
		time.Sleep(repairTime)
		m.checkLeft(200)
	})
}

// Cluster time must slew over the small step. A jump would carry the usage into the next hour.
func TestSmallStepAfterSuspendCarriesNoUsage(t *testing.T) {
	withMachines(t, 1, "1000/h algorithm=fixed-window", func(m *machines) {
		m.start()
		m.stepAll(11*time.Hour - 10*time.Second)
		time.Sleep(time.Second)
		m.use(0, 900)

		m.stepAll(20 * time.Second)
		for range 100 { // an idle node would not read its clock
			m.nodes[0].Peek("ann", m.limit)
			time.Sleep(100 * time.Millisecond)
		}
		m.checkLeft(1000)
	})
}
