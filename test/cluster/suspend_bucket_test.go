package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

const dailyBucket = "1000/24h burst=1000"

// suspend is a suspend that the operating system reports. Machine i must be cut off first, unless all are suspended.
func (m *machines) suspend(i int, length time.Duration) {
	m.suspended[i].Add(int64(length))
	m.step(i, length)
}

func (m *machines) ban(i int, key string, length time.Duration) {
	m.Helper()
	if err := m.nodes[i].Ban(bg, key, m.limit, length); err != nil {
		m.Fatal(err)
	}
	m.Sync()
}

func (m *machines) checkBanned(key string, want bool) {
	m.Helper()
	for _, n := range m.nodes {
		if got := n.Peek(key, m.limit).Banned; got != want {
			m.Errorf("%s: %s is banned: got %v, want %v", n.Name(), key, got, want)
		}
	}
}

// checkHalfADayPasses checks that pause refills half of a bucket, and ends only the bans that are due.
func (m *machines) checkHalfADayPasses(pause func(time.Duration)) {
	m.start()
	m.use(0, 900)
	m.ban(0, "short", 11*time.Hour)
	m.ban(0, "long", 13*time.Hour)

	pause(12 * time.Hour)
	time.Sleep(repairTime)
	m.checkLeft(600)
	m.checkBanned("short", false)
	m.checkBanned("long", true)

	// What happens after the suspend is not aged by it, on any node.
	m.use(len(m.nodes)-1, 200)
	m.ban(0, "new", time.Hour)
	time.Sleep(repairTime)
	m.checkLeft(400)
	m.checkBanned("new", true)
	m.checkWarnings(0)
}

func TestBucketsAndBansFollowAReportedSuspend(t *testing.T) {
	eachSetup(t, dailyBucket, func(m *machines) {
		m.checkHalfADayPasses(func(length time.Duration) {
			for i := range m.nodes {
				m.suspend(i, length)
			}
		})
	})
}

func TestBucketsAndBansFollowMachinesThatResumeInTurn(t *testing.T) {
	withMachines(t, 3, dailyBucket, func(m *machines) {
		m.checkHalfADayPasses(func(length time.Duration) {
			m.Net.Split(nodetest.IP(0))
			m.suspend(0, length)
			time.Sleep(3 * time.Second)
			m.suspend(1, length)
			m.suspend(2, length)
			m.Net.Heal()
			m.AwaitCluster(m.nodes...)
		})
	})
}

// A machine that is restored from a snapshot sees only that its wall clock is set.
func TestStandaloneBucketsAndBansFollowASnapshot(t *testing.T) {
	withMachines(t, 1, dailyBucket, func(m *machines) { m.checkHalfADayPasses(m.stepAll) })
}

func TestClockStepsInAClusterEndNoBan(t *testing.T) {
	withMachines(t, 3, dailyBucket, func(m *machines) {
		m.start()
		m.use(0, 900)
		m.ban(0, "bob", time.Hour)
		for i := range m.nodes {
			m.step(i, 12*time.Hour)
			time.Sleep(3 * time.Second)
			m.checkLeft(100)
			m.checkBanned("bob", true)
		}
	})
}

func TestStepBackAndItsCorrectionEndNoBan(t *testing.T) {
	withMachines(t, 1, dailyBucket, func(m *machines) {
		m.start()
		m.use(0, 900)
		m.ban(0, "bob", time.Hour)
		for _, by := range []time.Duration{-5 * time.Hour, 5 * time.Hour} {
			m.stepAll(by)
			time.Sleep(repairTime)
			m.checkLeft(100)
			m.checkBanned("bob", true)
		}
	})
}
