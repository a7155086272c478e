package tally_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
)

var (
	rolling = deploy{batch: 1, kind: graceful, delay: 2 * time.Second}
	surging = deploy{batch: 1, kind: graceful, delay: 2 * time.Second, surge: true}
)

// split partitions the pods at the given positions from all other addresses, including those of
// pods that start later.
func (s *service) split(positions ...int) {
	for i := range 20 {
		s.net.Host(ip(s.started + i))
	}
	var side []string
	for _, i := range positions {
		side = append(side, s.pods[i].ip)
	}
	s.history.record(everyAccount, "partition %v", side)
	s.net.Split(side...)
	s.tally.cut()
}

// cut drops the traffic from the pod at one position to that at another.
func (s *service) cut(from, to int) {
	s.history.record(everyAccount, "break-link %s %s", s.pods[from].Name(), s.pods[to].Name())
	s.net.Cut(s.pods[from].ip, s.pods[to].ip)
	s.tally.cut()
}

func (s *service) heal() {
	s.history.record(everyAccount, "heal")
	s.net.Heal()
}

// healExcept heals the network except for the links between p and others. It resets their streams,
// which would otherwise deliver what they hold.
func (s *service) healExcept(p *pod, others []*pod) {
	for _, other := range others {
		s.net.BreakStreams(p.ip, other.ip)
	}
	s.heal()
	for _, other := range others {
		s.history.record(everyAccount, "break-link %s %s", p.Name(), other.Name())
		s.net.Cut(p.ip, other.ip)
		s.net.Cut(other.ip, p.ip)
	}
}

// repairTime is how long pods that have diverged take to find each other and merge their counts.
const repairTime = 10 * time.Second

// Each scenario starts with four pods under traffic, and must end with the tally's counts.
var scenarios = map[string]struct {
	setUp func(s *service)
	run   func(s *service)
}{
	"steady": {run: func(*service) { time.Sleep(20 * time.Second) }},
	"traffic before ready": {
		setUp: func(s *service) { s.beforeReady = true },
		run:   func(s *service) { s.deploy(surging) },
	},
	"restart in place": {
		setUp: func(s *service) { s.reuse, s.configure = true, keepState(s) },
		run:   func(s *service) { s.deploy(rolling) },
	},
	"autoscale": {run: func(s *service) {
		s.stop(s.pods[:2]...)
		s.start(8, time.Second)
		time.Sleep(3 * time.Second)
		s.stop(s.pods[:8]...)
	}},
	"scale to zero with state files": {
		setUp: func(s *service) { s.reuse, s.configure = true, keepState(s) },
		run: func(s *service) {
			for len(s.pods) > 0 {
				s.stop(s.pods[len(s.pods)-1])
				s.closing.Wait()
			}
			for range 4 {
				s.start(1, time.Second)
			}
		},
	},
	"crashes": {setUp: func(s *service) { s.faulty = true }, run: func(s *service) {
		for range 4 {
			s.kill(s.pods[0])
			s.start(1, 5*time.Second)
		}
	}},
	"partition": {setUp: partitioned, run: func(s *service) {
		s.split(0, 1)
		time.Sleep(20 * time.Second)
		s.heal()
	}},
	"partition, then a deploy": {setUp: partitioned, run: func(s *service) {
		s.split(0)
		time.Sleep(10 * time.Second)
		s.heal()
		time.Sleep(5 * time.Second)
		s.deploy(surging)
	}},
	"flapping partition": {setUp: partitioned, run: func(s *service) {
		for i := range 8 {
			s.split(i % 4)
			time.Sleep(time.Duration(1+i%3) * time.Second)
			s.heal()
			time.Sleep(2 * time.Second)
		}
	}},
	"one broken link": {setUp: partitioned, run: func(s *service) {
		s.cut(0, 1)
		time.Sleep(15 * time.Second)
		s.heal()
	}},
	"links that break for a moment": {setUp: partitioned, run: func(s *service) {
		for i, outage := range []time.Duration{300, 900, 3000, 900, 3000, 900} {
			s.cut(i%4, (i+1)%4)
			time.Sleep(outage * time.Millisecond)
			s.heal()
			time.Sleep(time.Second)
		}
	}},
	"partition that heals link by link": {setUp: partitioned, run: func(s *service) {
		s.maySkip = true // in about one run in a hundred, two later offers displace the number that a pod has copied
		s.split(0)
		time.Sleep(12 * time.Second)
		for healed := 1; healed < len(s.pods); healed++ {
			s.healExcept(s.pods[0], s.pods[healed+1:])
			time.Sleep(2 * time.Second)
		}
	}},
	"partition with a pod added on each side": {setUp: partitioned, run: func(s *service) {
		s.net.Host(ip(s.started + 1))
		s.history.record(everyAccount, "partition the first two pods and the next")
		s.net.Split(s.pods[0].ip, s.pods[1].ip, ip(s.started))
		s.tally.diverge()
		s.start(2, time.Second)
		time.Sleep(15 * time.Second)
		s.heal()
		time.Sleep(repairTime)
		s.tally.converge()
	}},
	"scale to zero, then start seconds apart": {setUp: stateful, run: func(s *service) {
		s.stop(s.pods...)
		s.tally.diverge()
		for range 4 {
			s.start(1, 6*time.Second)
		}
		time.Sleep(repairTime)
		s.tally.converge()
	}},
	"scale to zero, then start the oldest file first": {setUp: stateful, run: func(s *service) {
		s.tally.diverge()
		for len(s.pods) > 0 {
			s.stop(s.pods[0])
			s.closing.Wait()
			time.Sleep(2 * time.Second)
		}
		for range 4 {
			s.start(1, 4*time.Second)
		}
		time.Sleep(repairTime)
		s.tally.converge()
	}},
	"deploy on a slow, lossy network": {
		setUp: func(s *service) { s.net.SetFaults(memnet.Faults{Delay: 40 * time.Millisecond, Loss: 0.01}) },
		run:   func(s *service) { s.deploy(surging) },
	},
}

// partitioned has busy keys, so that resets and returns overtake the usage that they refund.
func partitioned(s *service) { s.faulty, s.busy = true, true }

// stateful has busy keys and state files.
func stateful(s *service) { s.busy, s.reuse, s.configure = true, true, keepState(s) }

// keepState gives each address a stable name and a state file, as a StatefulSet does.
func keepState(s *service) func(*pod, *stint.Config) {
	dir := s.TempDir()
	return func(p *pod, cfg *stint.Config) { cfg.Name, cfg.StateFile = p.ip, filepath.Join(dir, p.ip) }
}

func TestScenarios(t *testing.T) {
	testkit.Long(t)
	for _, name := range testkit.Sample(t, 3, len(scenarios), slices.Sorted(maps.Keys(scenarios))) {
		t.Run(name, func(t *testing.T) {
			run(t, func(s *service) {
				c := scenarios[name]
				if c.setUp != nil {
					c.setUp(s)
				}
				s.launch(4)
				c.run(s)
				s.check(time.Minute)
			})
		})
	}
}

// awaitProblem waits until some pod has a problem of the given kind whose cause contains text.
func (s *service) awaitProblem(kind stint.ProblemKind, text string) {
	s.Helper()
	s.await(2*time.Minute, func() string {
		for _, p := range s.pods {
			for _, problem := range p.Problems() {
				if problem.Kind == kind && strings.Contains(problem.Cause, text) {
					return ""
				}
			}
		}
		return fmt.Sprintf("no %s with %q", kind, text)
	})
}

// The new pods are rejected by the old ones, but find each other.
func TestDeployThatChangesTheLabelIsReported(t *testing.T) {
	run(t, func(s *service) {
		s.launch(2)
		s.configure = func(_ *pod, cfg *stint.Config) { cfg.Label = "prod" }
		s.deploy(deploy{batch: 2, surge: true})
		s.awaitProblem(stint.ProblemLoss, "a seed responded")
	})
}

// No pod remembers a member of the other side, but DNS lists them all.
func TestPartitionOutlastsADeploy(t *testing.T) {
	testkit.Long(t)
	run(t, func(s *service) {
		partitioned(s)
		s.interval = time.Second
		s.launch(4)
		s.split(0, 1)
		s.replace(deploy{surge: true}, s.pods[2:])
		time.Sleep(40 * time.Second)
		s.awaitProblem(stint.ProblemIsolation, s.pods[2].ip)
		s.heal()
		s.await(time.Minute, func() string {
			if text := s.problem(); strings.Contains(text, string(stint.ProblemIsolation)) {
				return text
			}
			return ""
		})
	})
}
